# How the API endpoint fails over between control planes: one module for each mode, by name.
{
  keepalived = ./keepalived.nix;
  kube-vip = ./kube-vip.nix;
  haproxy = ./haproxy.nix;
  external = ./external.nix;
  none = ./none.nix;
}
