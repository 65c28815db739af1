# Mirrors, logins and certificate authorities of container registries, for the containerd of each distribution.
{
  lib,
  config,
  options,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (cluster) distribution;
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  directory = "/run/nix8s/registries";
  hostsDirectory = "/etc/containerd/certs.d";

  locateOrigin = name: "https://${if name == "docker.io" then "registry-1.docker.io" else name}";
  listMirrors = registry: lib.toList (registry.mirror or [ ]);
  parseUrl =
    url:
    let
      parts = builtins.match "(https?://([^/]+))(/v2)?(/.*)?" (lib.removeSuffix "/" url);
      server = builtins.elemAt parts 0;
      project = builtins.elemAt parts 3;
    in
    {
      inherit server;
      host = builtins.elemAt parts 1;
      hasProject = project != null;
      endpoint = "${server}/v2${toString project}";
    };

  # An entry without settings only names a registry for the embedded registry of k3s.
  entries = lib.filterAttrs (
    _: registry: listMirrors registry != [ ] || registry ? username || registry ? ca
  ) cluster.registries;
  addresses = lib.mapAttrs (
    name: registry:
    lib.unique (
      map parseUrl (if listMirrors registry == [ ] then [ (locateOrigin name) ] else listMirrors registry)
    )
  ) entries;
  # For "*", the registry of the distribution's own images represents all registries.
  ownRegistry =
    {
      k3s = "docker.io";
      kubeadm = "registry.k8s.io";
      k0s = "quay.io";
    }
    .${distribution};
  listFallbacks =
    name: address:
    map (it: { inherit (it) server ca; }) (
      builtins.filter (it: it.server != address.server) servers.${name}
    )
    ++ lib.optional (distribution != "k3s" || config.nix8s.k3s.asksOriginalRegistry) {
      server = locateOrigin (if name == "*" then ownRegistry else name);
    };
  describe =
    name: address:
    let
      # The login and the CA of an entry belong to its first server, so that a public second mirror never gets the password.
      owner = lib.findFirst (it: (builtins.head addresses.${it}).host == address.host) null (
        [ name ] ++ builtins.attrNames entries
      );
      isMirror = listMirrors entries.${name} != [ ];
      login = if owner == null then { } else entries.${owner};
    in
    address
    // {
      name = if owner == null then address.host else owner;
      inherit isMirror;
      fallbacks = lib.optionals isMirror (listFallbacks name address);
      username = login.username or null;
      passwordFile = "/var/lib/nix8s/secrets/registry-${
        lib.replaceStrings [ "*" ] [ "all" ] (toString owner)
      }";
      ca = lib.mapNullable (builtins.toFile "registry-ca.pem") (login.ca or null);
    };
  # The servers of each entry, in the order in which containerd asks them.
  servers = lib.mapAttrs (name: map (describe name)) addresses;
  allServers = lib.concatLists (builtins.attrValues servers);
  # A mirror may have an entry of its own for its login, and is still checked as a mirror.
  isRepeated =
    it: !it.isMirror && lib.any (other: other.isMirror && other.host == it.host) allServers;
  settings = pkgs.writeText "registries.json" (
    builtins.toJSON (builtins.filter (it: !isRepeated it) allServers)
  );

  # An empty entry would hide the mirrors of "*", through which the embedded registry shares that registry's images anyway.
  isListed = name: registry: if entries ? ${name} then registry ? mirror else !(entries ? "*");
  mirrors =
    lib.optionalAttrs config.nix8s.k3s.sharesAllImages { "*" = { }; }
    // lib.mapAttrs (
      name: registry:
      lib.optionalAttrs (listMirrors registry != [ ]) {
        endpoint = map (it: it.endpoint) servers.${name};
      }
    ) (lib.filterAttrs isListed cluster.registries);
  # A JSON string is also a string of YAML and of TOML.
  forK3s = ''
    { mirrors: ${builtins.toJSON mirrors},
      configs: (reduce .[] as $it ({}; .[$it.host] += ({ auth: $it | select(.username) | { username, password } } // {})
        + ({ tls: { ca_file: ($it.ca | values) } } // {}))) }
  '';
  # From 1.36 on, k0s has containerd 2 and accepts only version 3 of the configuration format.
  isVersion3 = distribution == "k0s" && lib.versionAtLeast cluster.minor "1.36";
  plugin = if isVersion3 then "io.containerd.cri.v1.images" else "io.containerd.grpc.v1.cri";
  forContainerd = ''
    "version = ${if isVersion3 then "3" else "2"}",
    "[plugins.\"${plugin}\".registry]", "config_path = \"${hostsDirectory}\"",
    (map(select(.username)) | unique_by(.host)[]
      | "[plugins.\"${plugin}\".registry.configs.\(.host | tojson).auth]",
        "username = \(.username | tojson)", "password = \(.password | tojson)")
  '';
  file = "${directory}/${if distribution == "k3s" then "registries.yaml" else "containerd.toml"}";

  # Prints the servers with their passwords, one on each line.
  listWithPasswords = ''
    jq --compact-output '.[]' ${settings} | while read -r registry; do
      password=$(jq --raw-output .passwordFile <<<"$registry")
      [ -e "$password" ] || password=/dev/null
      jq --compact-output --rawfile password "$password" '.password = ($password | rtrimstr("\n"))' <<<"$registry"
    done'';
  path = lib.makeBinPath [
    pkgs.coreutils
    pkgs.curl
    pkgs.gnused
    pkgs.jq
  ];
  writeSettings = pkgs.writeShellScript "nix8s-write-registries" ''
    set -euo pipefail
    export PATH=${path}
    install -d -m 0755 /run/nix8s
    install -d -m 0700 ${directory}
    ${lib.optionalString (distribution == "k3s") ''
      # k3s copies the passwords into a readable file below this directory, which NixOS may have created with the mode 0755.
      install -d -m 0700 /var/lib/rancher/k3s/agent
    ''}
    ${listWithPasswords} |
      jq --slurp --raw-output ${
        lib.escapeShellArg (if distribution == "k3s" then forK3s else forContainerd)
      } >${file}
  '';

  formatHost =
    it:
    [
      "[host.${builtins.toJSON it.endpoint}]"
      ''capabilities = ["pull", "resolve"]''
    ]
    ++ lib.optional it.hasProject "override_path = true"
    ++ lib.optional (it.ca != null) ''ca = "${it.ca}"'';
  writeHosts = name: hosts: {
    name = "containerd/certs.d/${if name == "*" then "_default" else name}/hosts.toml";
    value.text = lib.concatLines (lib.concatMap formatHost hosts);
  };
  service = if distribution == "kubeadm" then "containerd" else distribution;
in
{
  config = lib.mkIf (cluster.registries != { } && node.role != "none") (
    lib.mkMerge [
      {
        systemd.services.${service}.serviceConfig.ExecStartPre = [ writeSettings ];
        nix8s.healthChecks.registries = pkgs.writeShellScript "nix8s-check-registries" ''
          export PATH=${path}
          ${lib.optionalString (cluster.proxy.url != null) "set -a; . /run/nix8s/proxy.env; set +a"}
          ${listWithPasswords} | ${pkgs.runtimeShell} ${./check-registries.sh}
        '';
      }
      (lib.optionalAttrs (options.nix8s ? k3s) {
        nix8s.k3s.settings.private-registry = needed file;
      })
      (lib.mkIf (distribution != "k3s") {
        environment.etc = lib.mapAttrs' writeHosts servers;
      })
      # NixOS checks containerd's configuration before the imported file exists. Unlike a plain path, a glob may match nothing.
      (lib.mkIf (distribution == "kubeadm") {
        virtualisation.containerd.settings.imports = [ "${directory}/*.toml" ];
      })
      (lib.mkIf (distribution == "k0s") {
        environment.etc."k0s/containerd.d/nix8s-registries.toml".source = file;
      })
    ]
  );
}
