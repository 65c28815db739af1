# Logins, and how users become root.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops";
  ops = {
    member.ssh = {
      user = "ops";
      sudo = "passwordless";
      port = 2222;
      rootLogin = "no";
      authorizedKeys = [ key ];
    };
  };
in
{
  "users/root by key alone, where nothing is configured" =
    let
      inherit ((t.config { }).services) openssh;
    in
    first [
      (t.equal openssh.settings.PermitRootLogin "prohibit-password")
      (t.equal openssh.settings.PasswordAuthentication false)
      (t.equal openssh.settings.KbdInteractiveAuthentication false)
      (t.equal (map (key: key.path) openssh.hostKeys) [ "/etc/ssh/ssh_host_ed25519_key" ])
      (t.holds "keys that are in no system" (
        builtins.elem "/etc/ssh/nix8s_authorized_keys" openssh.authorizedKeysFiles
      ))
      (t.equal openssh.ports [ 22 ])
    ];
  "users/Lima logs in as its own user, and learns that the machine has booted" =
    let
      config = t.config { member.provisioner = "lima"; };
    in
    first [
      (t.holds "the user" config.users.users.lima.isNormalUser)
      (t.contains (toString config.systemd.services.lima-boot.script) "/run/lima-boot-done")
      (t.holds "only there" (!((t.config { }).users.users ? lima)))
    ];
  "users/keys of the document and of the secrets" =
    t.equal
      (t.config {
        member.ssh.authorizedKeys = [ key ];
        cluster.secrets.sshPubKey = "ssh-ed25519 BBBB other";
      }).users.users.root.openssh.authorizedKeys.keys
      [
        key
        "ssh-ed25519 BBBB other"
      ];
  "users/another user than root" =
    let
      config = t.config ops;
    in
    first [
      (t.evaluates ops)
      (t.equal config.services.openssh.ports [ 2222 ])
      (t.equal config.services.openssh.settings.PermitRootLogin "no")
      (t.equal config.users.users.ops.openssh.authorizedKeys.keys [ key ])
      (t.equal config.users.users.root.openssh.authorizedKeys.keys [ ])
      (t.holds "without a password" (
        lib.any (
          rule:
          builtins.elem "ops" rule.users
          && lib.any (command: builtins.elem "NOPASSWD" command.options) rule.commands
        ) config.security.sudo.extraRules
      ))
      (t.equal config.nix.settings.trusted-users [
        "root"
        "ops"
      ])
    ];
  "users/a user who is not root and cannot become it" = t.refuses {
    member.ssh.user = "ops";
  } "clusters.c.members.m.ssh.sudo: ops is not root and cannot become root";
  "users/root that may not log in" =
    t.refuses
      {
        member.ssh.rootLogin = "no";
      }
      "clusters.c.members.m.ssh.rootLogin: root login is disabled, but nix8s logs in to this machine as root";
  "users/a password that is not set" = t.refuses {
    member.ssh = {
      user = "ops";
      sudo = "password";
    };
  } "ssh.sudo: sudo asks for a password, and ops has none";
  "users/users of the document" =
    let
      given = {
        users.ann = {
          authorizedKeys = [ key ];
          sudo = "password";
          hashedPasswordFile = "/etc/secrets/ann";
          groups = [ "video" ];
        };
        users.x-note = "handed on";
      };
      config = t.config given;
      inherit (config.users.users) ann;
    in
    first [
      (t.evaluates given)
      (t.equal ann.openssh.authorizedKeys.keys [ key ])
      (t.equal ann.hashedPasswordFile "/etc/secrets/ann")
      (t.equal (lib.sort lib.lessThan ann.extraGroups) [
        "video"
        "wheel"
      ])
      (t.equal (lib.concatMap (rule: rule.users) (
        builtins.filter (
          rule: lib.any (command: builtins.elem "NOPASSWD" (command.options or [ ])) rule.commands
        ) config.security.sudo.extraRules
      )) [ ])
    ];
  "users/a user of the document whose sudo asks for nothing" = t.refuses {
    users.ann.sudo = "password";
  } "users.ann.sudo: sudo asks for a password, and ann has none";
  "users/modules that lock Lima out or move sshd are noticed" = first [
    (t.refuses {
      member.provisioner = "lima";
      member.nixos.services.openssh.settings.AllowUsers = [ "root" ];
    } "Lima logs in to c-m as lima, which is missing from")
    (t.evaluates {
      member.nixos.services.openssh.settings.AllowUsers = [ "root@10.0.0.*" ];
    })
    (t.warns {
      member.nixos.services.openssh.ports = [ 2222 ];
    } "clusters.c.members.m.ssh.port: nix8s connects to port 22, but sshd listens on 2222")
  ];
}
