# Unlocking encrypted disks without a person, and Wake-on-LAN.
{ lib, t, ... }:
let
  methods = {
    tpm = { };
    ssh = { };
    tang.tang = {
      url = "http://10.0.0.5:7500";
      thumbprint = "l3fZGUCmnvKQF_OA6VZF9jf8z2s";
    };
  };
  profiles = {
    simple.disks.data = [ "/dev/disk/by-id/ata-other" ];
    lvm.rootSize = "50G";
    zfs = { };
    raid.disks.data = [ "/dev/disk/by-id/ata-other" ];
  };
  first = checks: lib.findFirst (check: check != null) null checks;

  checkMethod =
    { unlock, profile }:
    let
      given.member.install = profiles.${profile} // {
        inherit profile;
        encryption = methods.${unlock} // {
          inherit unlock;
        };
      };
      config = t.config given;
      inherit (config.boot) initrd;
      hook = "${config.system.build.enrolDisks} /run/nix8s-recovery.key";
      enrolments = lib.splitString (builtins.unsafeDiscardStringContext hook) config.disko.devices._create;
    in
    lib.nameValuePair
      "unlock/${unlock} needs no key file, and enrols every disk of the profile ${profile}"
      (first [
        (t.evaluates given)
        (t.equal (builtins.length enrolments - 1) (
          builtins.length (builtins.attrNames initrd.luks.devices)
        ))
        (t.equal (initrd.systemd.network.units ? "40-nix8s.network") (unlock != "tpm"))
        (t.equal initrd.network.ssh.enable (unlock == "ssh"))
      ]);
in
lib.listToAttrs (
  map checkMethod (
    lib.cartesianProduct {
      unlock = builtins.attrNames methods;
      profile = builtins.attrNames profiles;
    }
  )
)
// {
  "unlock/without a method, a system has no enrolment script" = t.holds "no script" (
    !(t.config { member.install.encryption.keyFile = "./key"; }).environment.etc ? "nix8s/enrol-disks"
  );

  "power/Wake-on-LAN is enabled for the configured network card" = t.holds "the unit names the card" (
    lib.hasInfix "52:54:00:aa:00:01"
      (t.config {
        member = {
          network.mac = "52:54:00:AA:00:01";
          power.method = "wake-on-lan";
        };
      }).systemd.services.nix8s-wake-on-lan.script
  );
}
