# The package set of the stand-in. A package has only the programs that nixos/programs.sh gives its name.
{ lib, system }:
let
  hostPlatform = lib.systems.elaborate system;
  derivations = import ./derivation.nix { inherit lib system; };
  inherit (derivations) build package;
  builders = import ./builders.nix { inherit lib pkgs derivations; };

  # Any word in the sources of NixOS may be the name of a package. nix8s may also use the names in used.txt.
  used = builtins.concatMap (line: lib.optionals (line != null) (lib.remove null line))
    (map (builtins.match "package ([A-Za-z0-9_-]+) .*|package ([A-Za-z0-9_-]+)") (lib.splitString "\n" (builtins.readFile ./used.txt)));
  names = used ++ builtins.attrNames (builtins.removeAttrs (builtins.fromJSON (builtins.readFile ./names.json)) (
    builtins.attrNames lib ++ [ "config" "stdenv" "system" "type" "_type" "meta" "passthru" "out" "outPath" "outputs" "name" "drvPath" ]
  ));

  kernelPackages = known // {
    kernel = package "linux";
    inherit (pkgs) stdenv zfs;
    kernelAtLeast = _: true;
    kernelOlder = _: false;
    extend = _: kernelPackages;
    nvidiaPackages = lib.genAttrs [ "stable" "beta" "production" "legacy_580" ] (name:
      package "nvidia-${name}" // { version = "580.95.05"; useProfiles = true; useSettings = true; usePersistenced = true; });
  };

  # A release of Kubernetes from /opt/kubernetes on the hosts. `wrapped` are the packages that the real wrapper adds to the PATH.
  kubernetes = { name, release ? "1.35.12", programs, wrapped ? [ ] }: build name { } ''
    mkdir -p $out/bin
    for program in ${programs}; do
      printf '#!/bin/sh\nPATH=%s$PATH exec /opt/kubernetes/${release}/%s "$@"\n' \
        '${lib.concatMapStrings (package: "${lib.getBin package}/bin:") wrapped}' "$program" > "$out/bin/$program"
      chmod 755 "$out/bin/$program"
    done
    ${lib.optionalString (lib.hasPrefix "k3s" name) ''
      printf '#!/bin/sh\nPATH=/usr/debian/bin:$PATH exec sh /opt/kubernetes/programs/k3s/k3s-killall.sh\n' |
        install /dev/stdin $out/bin/k3s-killall.sh
    ''}
  '';
  k3s = release: kubernetes {
    name = "k3s_1_${lib.versions.minor release}";
    inherit release;
    programs = "k3s kubectl";
    wrapped = with pkgs; [ kmod socat iptables nftables iproute2 ipset bridge-utils ethtool util-linux conntrack-tools runc bash shadow ];
  } // { version = "${release}+k3s1"; airgap-images = package "image"; };

  known = lib.genAttrs names package;
  # Attributes that contain many packages.
  sets = lib.genAttrs [ "xorg" "unixtools" "python3Packages" "linuxKernel" "testers" ] (_: known);
  pkgs = known // sets // builtins.removeAttrs builders [ "mkDerivation" ] // {
    inherit lib system hostPlatform pkgs;
    _type = "pkgs";
    __splicedPackages = pkgs;
    config = { };
    overlays = [ ];
    buildPlatform = hostPlatform;
    targetPlatform = hostPlatform;
    appendOverlays = _: pkgs;
    extend = _: pkgs;
    buildPackages = pkgs;
    pkgsStatic = pkgs;
    pkgsi686Linux = pkgs;
    pkgsCross = { };
    path = ./.;
    callPackage = file: arguments:
      let
        function = if builtins.isFunction file then file else import file;
        needed = lib.filterAttrs (_: isOptional: !isOptional) (builtins.functionArgs function);
      in
      function (builtins.intersectAttrs needed pkgs // arguments);

    stdenv = package "stdenv" // lib.filterAttrs (name: _: lib.hasPrefix "is" name) hostPlatform // {
      inherit hostPlatform system;
      buildPlatform = hostPlatform;
      targetPlatform = hostPlatform;
      # NixOS removes any other file at the path of the dynamic loader.
      cc = package "cc" // { bintools.dynamicLinker = "/lib/ld-of-nixpkgs.so"; libc = package "glibc"; };
      inherit (builders) mkDerivation;
    };
    stdenvNoCC = pkgs.stdenv;
    runtimeShell = derivations.bash;
    rustPlatform.buildRustPackage = said: builders.mkDerivation (builtins.removeAttrs said [ "passthru" ]) // said.passthru or { };
    mkShell = said: package "shell" said // said;

    linuxPackages = kernelPackages;
    linuxPackages_latest = kernelPackages;
    linuxPackagesFor = _: kernelPackages;
    makeDBusConf = _: build "dbus" { } ''
      mkdir $out
      for bus in system session; do grep -v 'ignore_missing="yes">/etc' /usr/share/dbus-1/$bus.conf > $out/$bus.conf; done
    '';
    # keepalived's unit calls `envsubst -i FILE`.
    envsubst = pkgs.writeScriptBin "envsubst" ''
      #!/usr/debian/bin/perl -p
      BEGIN { shift }
      s/\$\{(\w+)\}/$ENV{$1}/g;
    '';
    nix = package "nix" // { version = "2.26.3"; };
    perlPackages = known // { makePerlPath = _: ""; makeFullPerlPath = _: ""; };
    systemd = package "systemd" // lib.genAttrs (builtins.filter (lib.hasPrefix "with") names)
      (name: !(builtins.elem name [ "withHomed" "withSelinux" "withAudit" ])) // {
      interfaceVersion = 2;
      kbd = package "kbd" // { inherit (pkgs) gzip; };
      kmod = package "kmod";
      util-linux = package "util-linux";
      override = _: pkgs.systemd;
      overrideAttrs = _: pkgs.systemd;
      out = pkgs.systemd;
    };
    addDriverRunpath = package "addDriverRunpath" // { driverLink = "/run/opengl-driver"; };
    OVMF = package "OVMF" // { fd = package "OVMF" // { systemManagementModeRequired = false; }; override = _: pkgs.OVMF; };
    qemu_test = package "qemu" // { inherit (pkgs) stdenv; ga = package "qemu"; };
    dockerTools.buildImage = package "image";
    qemu_kvm = pkgs.qemu_test;
    zfs = package "zfs" // { kernelModuleAttribute = "zfs"; };
    # NixOS installs GRUB only for the targets that the packages name.
    grub2 = package "grub2" // {
      grubTarget = "i386-pc";
      override = settings: if settings.efiSupport or false then pkgs.grub2_efi else pkgs.grub2;
    };
    grub2_efi = package "grub2_efi" // { grubTarget = "x86_64-efi"; };
    # GRUB's module compares its splash image with this default. The lab has no artwork.
    nixos-artwork.wallpapers.simple-dark-gray-bootloader.gnomeFilePath = "/usr/share/packages/no-artwork.png";
    libxcrypt = package "libxcrypt" // { enabledCryptSchemeIds = [ "y" "gy" "7" "6" ]; };
    k3s = k3s "1.35.12";
    # The hosts have none of the releases before 1.34, so these can only be evaluated.
    k3s_1_30 = k3s "1.30.11";
    k3s_1_31 = k3s "1.31.7";
    k3s_1_32 = k3s "1.32.3";
    k3s_1_33 = k3s "1.33.5";
    k3s_1_34 = k3s "1.34.3";
    k3s_1_35 = k3s "1.35.12";
    k3s_1_36 = k3s "1.36.8";
    kubernetes = kubernetes { name = "kubernetes"; programs = "kubeadm kubelet kubectl"; } // { version = "1.35.12"; };
    kubectl = kubernetes { name = "kubectl"; programs = "kubectl"; };
    containerd = kubernetes { name = "containerd"; programs = "containerd ctr"; };
    etcd = kubernetes { name = "etcd"; programs = "etcdctl etcdutl"; };
    # Debian has no crictl. This script answers only `crictl inspecti --quiet IMAGE`.
    cri-tools = pkgs.writeShellScriptBin "crictl" ''
      [ "$1" = inspecti ] && [ -n "$(${pkgs.containerd}/bin/ctr --namespace k8s.io images list --quiet "name==$3")" ]
    '';
    clevis = build "clevis" { } ''
      mkdir -p $out/bin
      # The package in nixpkgs replaces /bin/cat too.
      for program in /usr/share/packages/of/clevis/bin/clevis-*; do
        sed 's|\([ (]\)/bin/cat|\1/usr/debian/bin/cat|g' "$program" > $out/bin/''${program##*/}
        chmod 755 $out/bin/''${program##*/}
      done
      printf '#!/bin/sh\nPATH=%s:$PATH exec /usr/debian/bin/clevis "$@"\n' \
        "$out/bin:${with pkgs; lib.makeBinPath [ jose cryptsetup gnugrep gnused coreutils ]}" | install /dev/stdin $out/bin/clevis
    '';
    cni-plugins = build "cni-plugins" { } "mkdir $out; ln -s /opt/kubernetes/programs/runtime/plugins $out/bin";
  };
in
pkgs
