# The assertions and warnings that keep a machine under the control of nix8s: nix8s can log in and become root, it can switch the
# system, and nothing else switches the system. They read the finished system, because any module can change any option.
{
  lib,
  config,
  # The member's key in the configuration.
  path,
  # The member's `ssh.user` and `ssh.port`.
  user,
  port,
  # Whether the machine may have keys that are not part of the system, in ~/.ssh/authorized_keys.
  mayHaveKeys,
}:
let
  sshd = config.services.openssh;
  inherit (config.networking) firewall;
  setting = name: sshd.settings.${name} or null;
  words = name: lib.filter (word: word != "") (lib.splitString " " (toString (setting name)));
  account = config.users.users.${user} or null;
  groups = lib.optionals (account != null) (
    [ account.group ]
    ++ builtins.attrNames (
      lib.filterAttrs (_: group: builtins.elem user group.members) config.users.groups
    )
  );

  # The patterns of sshd have wildcards, and those for users may end with @HOST.
  matches =
    name: pattern:
    builtins.match (lib.replaceStrings [ "\\*" "\\?" ] [ ".*" "." ] (lib.escapeRegex pattern)) name
    != null;
  allowsUser = lib.any (pattern: matches user (builtins.head (lib.splitString "@" pattern)));
  hasGroup = lib.any (pattern: lib.any (group: matches group pattern) groups);
  isOff = value: value == false || value == "no";

  readsDeployKey = lib.hasInfix "/etc/ssh/nix8s_authorized_keys" (
    sshd.extraConfig + toString (setting "AuthorizedKeysFile")
  );
  hasOtherKeys =
    mayHaveKeys && lib.any (lib.hasInfix ".ssh/") sshd.authorizedKeysFiles
    || sshd.authorizedKeysCommand != "none"
    || setting "TrustedUserCAKeys" != null
    || account != null && (with account.openssh.authorizedKeys; keys ++ keyFiles) != [ ];

  opensPort =
    rules:
    builtins.elem port rules.allowedTCPPorts
    || lib.any (range: range.from <= port && port <= range.to) rules.allowedTCPPortRanges;
  # Rules that the user wrote by hand cannot be checked here. The automatic rollback of a switch covers them.
  ownRules = firewall.extraCommands + firewall.extraInputRules;
  podInterfaces = lib.concatMap (row: row.interfaces) (builtins.attrValues (import ../distributions));
  mayBeOpen =
    !firewall.enable
    || lib.any opensPort ([ firewall ] ++ builtins.attrValues firewall.interfaces)
    || lib.subtractLists ([ "lo" ] ++ podInterfaces) firewall.trustedInterfaces != [ ]
    || lib.any (word: lib.hasInfix word ownRules) [
      (toString port)
      "ssh"
      " -s "
      "--source"
      "saddr"
    ];

  # The file system of /var/lib/nix8s/bin, from which nix8s runs its program.
  programMount = lib.findFirst (mount: mount != null) { options = [ ]; } (
    map (mountPoint: config.fileSystems.${mountPoint} or null) [
      "/var/lib/nix8s"
      "/var/lib"
      "/var"
      "/"
    ]
  );

  lockouts = {
    "services.openssh.enable is false" = !sshd.enable;
    "services.openssh.settings.PubkeyAuthentication is off" = isOff (setting "PubkeyAuthentication");
    "services.openssh.settings.AuthenticationMethods asks for more than a key" =
      words "AuthenticationMethods" != [ ]
      && lib.intersectLists [ "publickey" "any" ] (words "AuthenticationMethods") == [ ];
    "services.openssh.settings.PermitRootLogin allows only forced commands" =
      user == "root" && setting "PermitRootLogin" == "forced-commands-only";
    "services.openssh.settings.PermitRootLogin is \"no\"" =
      user == "root" && isOff (setting "PermitRootLogin");
    "services.openssh.settings.AllowUsers lacks ${user}" =
      words "AllowUsers" != [ ] && !allowsUser (words "AllowUsers");
    "services.openssh.settings.DenyUsers has ${user}" = lib.any (matches user) (words "DenyUsers");
    "services.openssh.settings.AllowGroups has no group of ${user}" =
      account != null && words "AllowGroups" != [ ] && !hasGroup (words "AllowGroups");
    "services.openssh.settings.DenyGroups has a group of ${user}" = hasGroup (words "DenyGroups");
    "services.openssh.settings.ForceCommand replaces the commands of nix8s" =
      !builtins.elem (setting "ForceCommand") [
        null
        "none"
      ];
    "services.openssh.listenAddresses has only loopback addresses" =
      sshd.listenAddresses != [ ]
      && lib.all (
        it: it.addr != null && builtins.match "127\\..*|\\[?::1]?|localhost" it.addr != null
      ) sshd.listenAddresses;
    "services.openssh.authorizedKeysFiles lacks /etc/ssh/nix8s_authorized_keys, which has the deploy key" =
      sshd.enable && !readsDeployKey && !hasOtherKeys;
    "the firewall does not open TCP port ${toString port} (services.openssh.openFirewall)" =
      sshd.enable && builtins.elem port sshd.ports && !mayBeOpen;
    "users.users.${user}.shell is no shell" =
      account != null
      &&
        builtins.match "shadow.*|.*/nologin|.*/false" (account.shell.name or (toString account.shell))
        != null;
    "security.sudo.enable is false" =
      user != "root"
      && !config.security.sudo.enable
      && !config.security.sudo-rs.enable
      && !config.security.doas.enable
      && !config.security.run0.enableSudoAlias or false;
    "the file system of /var/lib/nix8s has the option noexec" =
      builtins.elem "noexec" programMount.options;
    "system.switch.enable is false" =
      !(config.system.switch.enable || config.system.switch.enableNg or false);
    "nix.enable is false" = !config.nix.enable;
  };

  updaters = builtins.filter (option: lib.attrByPath (lib.splitString "." option) false config) [
    "system.autoUpgrade.enable"
    "services.cachix-agent.enable"
    "services.comin.enable"
    "services.self-deploy.enable"
  ];
  switchesSystem =
    service:
    service.enable
    && (service.wantedBy != [ ] || service.startAt != [ ])
    &&
      builtins.match ".*(nixos-rebuild|switch-to-configuration) +(switch|boot|test).*" (
        service.script + toString (service.serviceConfig.ExecStart or "")
      ) != null;
  switchers = builtins.attrNames (lib.filterAttrs (_: switchesSystem) config.systemd.services);
in
{
  assertions =
    lib.mapAttrsToList (cause: applies: {
      assertion = !applies;
      message = "${path}: nix8s could not manage the machine as ${user}, because ${cause}. Correct the NixOS module that sets this.";
    }) lockouts
    ++ [
      {
        assertion = updaters == [ ];
        message = "${path}: ${toString updaters} would replace the system that nix8s deploys, and restart or reboot the machine without a drain. Set it to false. `nix8s run --branch` deploys new commits.";
      }
    ];

  warnings =
    lib.optional (sshd.enable && !readsDeployKey && hasOtherKeys)
      "${path}: services.openssh.authorizedKeysFiles lacks /etc/ssh/nix8s_authorized_keys, so the machine refuses the deploy key, and nix8s depends on your own key. Add that file to the list."
    ++
      lib.optional (updaters == [ ] && switchers != [ ])
        "${path}: the service ${toString switchers} seems to switch the system without nix8s, which would restart Kubernetes without a drain.";
}
