# The disks that are mounted at boot, and the units that wait for them.
{ lib, t, ... }:
let
  other = "/dev/disk/by-id/ata-other";
  third = "/dev/disk/by-id/ata-third";
  install = install: { member = { inherit install; }; };
  encryption = {
    enable = true;
    keyFile = "./keys/disk";
  };
  first = checks: lib.findFirst (check: check != null) null checks;
in
{
  "started/the start waits for encrypted disks that it could do without" =
    let
      after =
        given:
        (t.config (install ({ inherit encryption; } // given)))
        .boot.initrd.systemd.services.initrd-cleanup.after;
    in
    first [
      (t.equal
        (after {
          disks = {
            etcd = other;
            data = [ third ];
          };
        })
        [
          "systemd-cryptsetup@nix8s\\x2ddata0.service"
          "systemd-cryptsetup@nix8s\\x2detcd.service"
        ]
      )
      (t.equal (after { profile = "thin"; }) [ "systemd-cryptsetup@nix8s\\x2dpv.service" ])
      (t.equal (after { profile = "lvm"; }) [ ])
    ];

  "started/zfs is found on a disk without a serial number" =
    let
      nodes =
        given: more:
        (t.config {
          member = more // {
            install = given // {
              profile = "zfs";
            };
          };
        }).boot.zfs.devNodes;
    in
    first [
      (t.equal (nodes { } { }) "/dev/disk/by-partlabel")
      (t.equal (nodes { inherit encryption; } { }) "/dev/mapper")
      (t.equal (nodes { } { nixos.boot.zfs.extraPools = [ "tank" ]; }) "/dev/disk/by-id")
      (t.equal (nodes { } { nixos.boot.zfs.devNodes = "/dev"; }) "/dev")
    ];

  "started/etcd's directory is closed once its disk is there" =
    let
      on =
        distribution:
        (t.config {
          member.install.disks.etcd = other;
          cluster = { inherit distribution; };
        });
      closed =
        distribution: directory: service:
        let
          unit = (on distribution).systemd.services.nix8s-etcd-folder;
        in
        first [
          (t.equal unit.unitConfig.RequiresMountsFor [ directory ])
          (t.equal unit.before [ service ])
          (t.equal unit.wantedBy [ service ])
          (t.contains unit.serviceConfig.ExecStart "chmod 0700 ${directory}")
        ];
    in
    first [
      (closed "k3s" "/var/lib/rancher/k3s/server/db" "k3s.service")
      (closed "kubeadm" "/var/lib/etcd" "kubelet.service")
      (t.equal ((t.config { }).systemd.services ? nix8s-etcd-folder) false)
    ];
}
