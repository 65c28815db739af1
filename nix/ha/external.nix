# The API endpoint is managed outside nix8s, so the machines need no service.
{
  imports = [ ./vip.nix ];
}
