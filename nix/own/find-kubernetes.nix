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
  isK3s = distribution == "k3s";
  command = toString (map readCommand candidates.${distribution});
  has = pattern: search pattern command != [ ];

  # k3s also takes its flags from a YAML file. The text is known if the file is in the flake, or comes from `writeText`
  # or `pkgs.formats`. A file that exists only on the machine is unknown.
  configPath = config.services.k3s.configPath or null;
  inEtc = config.environment.etc."rancher/k3s/config.yaml" or { };
  readFile =
    file:
    if builtins.isPath file then
      builtins.readFile file
    # `pkgs.formats` keeps its input as JSON in older releases of nixpkgs, and as a set in newer releases.
    else if builtins.isAttrs (file.value or null) then
      builtins.toJSON file.value
    else
      file.text or file.value or null;
  contents = filter builtins.isString (
    if configPath != null then
      [ (readFile configPath) ]
    else
      [ (if inEtc.text or null != null then inEtc.text else readFile (inEtc.source or null)) ]
  );
  settings = builtins.unsafeDiscardStringContext (if isK3s then "\n${toString contents}" else "");

  # The values of a flag, beginning with the values that win. A flag without a value has the value "".
  readFlag =
    flag:
    let
      value = "['\"]?([[:alnum:]./:_][[:alnum:]./:_-]*)?";
      matches =
        search "--${flag}([= ]+${value}|['\"]|$)" command
        ++ search "[\n{,]['\"]?${flag}['\"]?(: *${value})" settings;
    in
    map (groups: toString (builtins.elemAt groups 1)) matches;
  readValues = flag: filter (value: value != "") (readFlag flag);
  isSet = flag: filter (value: value != "false") (readFlag flag) != [ ];
  isChanged = flag: default: filter (value: value != default) (readFlag flag) != [ ];

  # Kubernetes converts a host name to lower case.
  split = text: builtins.concatLists (search "(.)" text);
  toLower = builtins.replaceStrings (split "ABCDEFGHIJKLMNOPQRSTUVWXYZ") (
    split "abcdefghijklmnopqrstuvwxyz"
  );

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
    createsCluster =
      has "kubeadm init" || (has "k3s server" && !isSet "server" && (contents != [ ] || !has "--config"));
    version = "v${builtins.head (builtins.match "v?(.*)" package.version)}";
    nodeName = toLower (builtins.head (readValues "node-name" ++ [ config.networking.hostName ]));
    addresses = filter (ip: ip != "0.0.0.0") (readValues "node-ip");
    # With these flags, nix8s would look for the machine's data, its etcd member or its Node in the wrong place.
    unsupportedFlags =
      filter (flag: isChanged flag (if isK3s then "/var/lib/rancher/k3s" else "/var/lib/k0s")) (
        if distribution == "kubeadm" then [ ] else [ "data-dir" ]
      )
      ++ filter (flag: isK3s && isChanged flag "6443") [ "https-listen-port" ]
      ++ filter (flag: isK3s && isSet flag) [
        "datastore-endpoint"
        "disable-agent"
        "disable-apiserver"
        "disable-etcd"
        "rootless"
        "with-node-id"
      ];
  }
