# Describes the Kubernetes in a NixOS configuration that nix8s did not write, or returns null. The command line embeds
# this file, so it uses only builtins.
config:
let
  inherit (builtins) filter;
  inherit (config.systemd) services;
  existing = filter (name: services.${name}.enable or false);
  readCommand =
    name:
    builtins.unsafeDiscardStringContext "${
      toString (services.${name}.serviceConfig.ExecStart or "")
    } ${services.${name}.script}";
  search = pattern: text: filter builtins.isList (builtins.split pattern text);

  candidates = {
    k3s = existing [ "k3s" ];
    k0s = existing [
      "k0s"
      "k0scontroller"
      "k0sworker"
    ];
    kubeadm = filter (
      name: services ? kubelet && search "kubeadm (init|join)" (readCommand name) != [ ]
    ) (builtins.attrNames services);
  };
  found = filter (name: candidates.${name} != [ ]) (builtins.attrNames candidates);
  distribution = builtins.head found;
  command = toString (map readCommand candidates.${distribution});
  has = pattern: search pattern command != [ ];
  readFlag = flag: builtins.concatLists (search "--${flag}[= ]+['\"]?([[:alnum:].:-]+)" command);

  name = if distribution == "kubeadm" then "kubernetes" else distribution;
  packages = filter (it: it.pname or null == name) config.environment.systemPackages;
  package = if packages != [ ] then builtins.head packages else config.services.${name}.package;
in
if found == [ ] then
  null
else
  {
    inherit distribution;
    units = candidates.${distribution};
    role =
      if has "k3s server|k0s controller|kubeadm init|--control-plane" then "control-plane" else "worker";
    createsCluster = has "kubeadm init" || (has "k3s server" && !has "--server|--config");
    version = "v${builtins.head (builtins.match "v?(.*)" package.version)}";
    nodeName = builtins.head (readFlag "node-name" ++ [ config.networking.hostName ]);
    addresses = readFlag "node-ip";
  }
