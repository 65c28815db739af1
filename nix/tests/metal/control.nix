# Modules that take a machine out of the control of nix8s (`nix/lib/control.nix`, `nix/nixos/control.nix`).
{ lib, t, ... }:
let
  inherit (lib) mkForce;
  withModule = module: { member.nixosModules = [ module ]; };
  sshd = options: withModule { services.openssh = options; };
  refused = {
    "services.openssh.enable" = sshd { enable = mkForce false; };
    "PermitRootLogin is" = sshd { settings.PermitRootLogin = "no"; };
    "PermitRootLogin allows" = sshd { settings.PermitRootLogin = "forced-commands-only"; };
    PubkeyAuthentication = sshd { settings.PubkeyAuthentication = false; };
    AuthenticationMethods = sshd { settings.AuthenticationMethods = "publickey,password"; };
    AllowUsers = sshd { settings.AllowUsers = [ "ann" ]; };
    DenyUsers = sshd { settings.DenyUsers = [ "r*" ]; };
    AllowGroups = sshd { settings.AllowGroups = [ "wheel" ]; };
    DenyGroups = sshd { settings.DenyGroups = [ "root" ]; };
    ForceCommand = sshd { settings.ForceCommand = "internal-sftp"; };
    listenAddresses = sshd { listenAddresses = [ { addr = "127.0.0.1"; } ]; };
    authorizedKeysFiles = sshd { authorizedKeysFiles = mkForce [ "/etc/ssh/authorized_keys.d/%u" ]; };
    "TCP port 22" = sshd { openFirewall = false; };
    "is no shell" = withModule {
      users.users.root.shell = mkForce "/run/current-system/sw/bin/nologin";
    };
    noexec = withModule {
      fileSystems."/var" = {
        device = "/dev/sdb";
        fsType = "ext4";
        options = [ "noexec" ];
      };
    };
    "nix.enable" = withModule { nix.enable = false; };
    "system.autoUpgrade.enable" = withModule { system.autoUpgrade.enable = true; };
    "no DHCP" = {
      member.network = {
        interface = "eno1";
        dhcp = false;
      };
      member.nixosModules = [
        { systemd.network.networks."40-nix8s".address = mkForce [ "10.0.0.99/24" ]; }
      ];
    };
  };
in
lib.mapAttrs' (
  part: given: lib.nameValuePair "control/refused: ${part}" (t.refuses given part)
) refused
// {
  "control/a firewall that opens SSH only on one interface is accepted" = t.evaluates (withModule {
    services.openssh.openFirewall = false;
    networking.firewall.interfaces.eno1.allowedTCPPorts = [ 22 ];
  });
  "control/a missing deploy key is a warning if the user has a key" = t.warns (withModule {
    services.openssh.authorizedKeysFiles = mkForce [ "/etc/ssh/authorized_keys.d/%u" ];
    users.users.root.openssh.authorizedKeys.keys = [ "ssh-ed25519 AAAA ann" ];
  }) "refuses the deploy key";
  "control/a service that switches the system is a warning" = t.warns (withModule {
    systemd.services.pull = {
      startAt = "daily";
      script = "nixos-rebuild switch --flake github:example/machines";
    };
  }) "the service pull seems to switch";
  "control/another host key is a warning" = t.warns (sshd {
    hostKeys = mkForce [ ];
  }) "hostKeys lacks";
}
