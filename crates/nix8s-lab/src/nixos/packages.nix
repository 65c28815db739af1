# A replacement for nixpkgs: its packages are directories with links to the programs of Debian (programs.sh),
# and its builders work.
{ lib, system }:
let
  hostPlatform = lib.systems.elaborate system;
  # Every word in the sources, collected by the lab: any of them may be the name of a package.
  names = builtins.attrNames (builtins.removeAttrs (builtins.fromJSON (builtins.readFile ./names.json)) (
    builtins.attrNames lib ++ [ "config" "stdenv" "system" "type" "_type" "meta" "passthru" "out" "outPath" "outputs" ]
  ));
  outputs = [
    "out" "bin" "dev" "lib" "man" "doc" "info" "terminfo" "getent" "modules" "cacert" "hwdb" "firmware" "kmod" "server" "client"
    "data" "env" "mount" "login" "swap" "debug" "static" "tools" "etc" "samples" "dist" "scripts" "p11kit" "unbundled" "hashed"
    "su" "kernel" "unwrapped" "wrapper"
  ];
  fileName = name: lib.strings.sanitizeDerivationName (builtins.unsafeDiscardStringContext name);

  # A derivation with the attributes that modules read from packages.
  like = name: made:
    let
      self = made // lib.genAttrs outputs (_: self) // {
        inherit system;
        type = "derivation";
        outputs = [ "out" ];
        all = [ self ];
        pname = name;
        version = "9.99.9";
        meta = { description = name; mainProgram = name; license = { }; platforms = [ system ]; maintainers = [ ]; available = true; };
        passthru = self;
        override = _: self;
        overrideAttrs = _: self;
        overrideScope = _: self;
        extend = _: self;
        withPackages = _: self;
        pkgs = { };
        tests = { };
        shellPath = "/bin/bash";
        # Attributes of kernels.
        isModular = true;
        isZen = false;
        isHardened = false;
        isLibre = false;
        isXen = false;
        features.efiBootStub = true;
        kernelOlder = lib.versionOlder self.version;
        kernelAtLeast = lib.versionAtLeast self.version;
        config = { isSet = _: true; isYes = _: true; isNo = _: false; isModule = _: true; isEnabled = _: true; isDisabled = _: false; };
        modDirVersion = self.version;
        baseVersion = self.version;
        target = "bzImage";
        kernelPatches = [ ];
        # Attributes of initial ramdisks.
        compressorExecutableFunction = _: "gzip";
        compressorArgs = [ ];
      };
    in
    self;

  # A package with the programs of Debian. It can also be called, like a function of nixpkgs that builds one.
  package = name: like name (derivation {
    name = fileName name;
    inherit system;
    builder = "/usr/bin/bash";
    # The last command must not be cp, because the pipe that Nix reads must not be closed before the builder
    # exits.
    args = [ "-euc" ''
      PATH=/usr/bin own=/usr/share/packages/of/$pname
      mkdir "$out"
      if [ -e "$own" ]; then cp -rP "$own/." "$out/"; fi
      cp -rP --update=none /usr/share/packages/any/. "$out/"
      :
    '' ];
    pname = fileName name;
  }) // { __functor = self: _: self; };

  # Runs a script in the environment of stdenv.
  build = name: said: script:
    let
      passed = said.passthru or { };
      isStructured = said.__structuredAttrs or false;
      environment = builtins.removeAttrs said [
        "allowSubstitutes" "buildCommand" "buildInputs" "checkInputs" "disallowedReferences" "env" "extraDependencies" "meta" "name"
        "nativeBuildInputs" "outputs" "passthru" "pname" "preferLocalBuild" "requiredSystemFeatures" "strictDeps" "system" "version"
      ] // said.env or { };
    in
    like name (derivation (environment // {
      name = fileName name;
      inherit system;
      builder = "/usr/bin/bash";
      args = [ "${./stdenv.sh}" ];
      buildCommand = script;
    } // lib.optionalAttrs (!isStructured) {
      passAsFile = lib.remove "extraDependencies" (said.passAsFile or [ ]) ++ [ "buildCommand" ];
      # Systems have a list of additional dependencies; here it is empty.
      extraDependenciesPath = "/dev/null";
    })) // passed // { passthru = passed; };

  textFile = { name, text, executable ? false, destination ? "", checkPhase ? "", ... }:
    build name { inherit text; passAsFile = [ "text" ]; } ''
      target=$out${destination}
      mkdir -p "$(dirname "$target")"
      cp "$textPath" "$target"
      ${lib.optionalString executable "chmod 755 \"$target\""}
      ${checkPhase}
    '';
  text = name: content: textFile { inherit name; text = toString content; };
  script = name: content: textFile { inherit name; text = toString content; executable = true; };
  program = name: content: textFile { inherit name; text = toString content; executable = true; destination = "/bin/${name}"; };
  bash = content: "#!/usr/bin/bash\n${toString content}";

  # Settings as files. YAML accepts JSON.
  format = kind: settings: {
    type = lib.types.anything;
    generate = name: value: text name (
      if kind == "keyValue" then lib.generators.toKeyValue settings value
      else if kind == "ini" then lib.generators.toINI (builtins.removeAttrs settings [ "atomsCoercedToLists" "listToValue" ]) value
      else if kind == "toml" then toToml [ ] value
      else builtins.toJSON value
    );
  };
  toToml = path: table:
    let tables = lib.filterAttrs (_: builtins.isAttrs) table; in
    lib.optionalString (path != [ ]) "[${lib.concatMapStringsSep "." builtins.toJSON path}]\n"
    + lib.concatStrings (lib.mapAttrsToList (key: value: "${key} = ${builtins.toJSON value}\n") (removeAttrs table (builtins.attrNames tables)))
    + lib.concatStrings (lib.mapAttrsToList (key: toToml (path ++ [ key ])) tables);

  kernelPackages = known // {
    kernel = package "linux";
    inherit (pkgs) stdenv zfs;
    kernelAtLeast = _: true;
    kernelOlder = _: false;
    extend = _: kernelPackages;
  };

  # A release of Kubernetes from /opt/kubernetes on the hosts.
  kubernetes = name: release: programs: build name { } ''
    mkdir -p $out/bin
    for program in ${programs}; do
      printf '#!/bin/sh\nexec /opt/kubernetes/${release}/%s "$@"\n' "$program" > "$out/bin/$program"
      chmod 755 "$out/bin/$program"
    done
    ln -s /opt/kubernetes/programs/k3s/k3s-killall.sh $out/bin/
  '';
  k3s = release: kubernetes "k3s" release "k3s kubectl" // { version = "${release}+k3s1"; };

  known = lib.genAttrs names package;
  # Attributes that contain many packages.
  sets = lib.genAttrs [ "xorg" "unixtools" "python3Packages" "linuxKernel" ] (_: known);
  pkgs = known // sets // {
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
    path = ./.;
    callPackage = file: arguments:
      let
        function = if builtins.isFunction file then file else import file;
        needed = lib.filterAttrs (_: isOptional: !isOptional) (builtins.functionArgs function);
      in
      function (builtins.intersectAttrs needed pkgs // arguments);

    stdenv = package "stdenv" // lib.filterAttrs (name: _: lib.hasPrefix "is" name) hostPlatform // {
      inherit hostPlatform;
      buildPlatform = hostPlatform;
      targetPlatform = hostPlatform;
      # NixOS removes any other file at the path of the dynamic loader.
      cc = package "cc" // { bintools.dynamicLinker = "/lib/ld-of-nixpkgs.so"; libc = package "glibc"; };
      mkDerivation = said:
        # Wrappers for programs that run as root are the programs themselves.
        if said ? buildCommand then build said.name said said.buildCommand
        else if said ? buildCommandPath then build said.name said "source ${said.buildCommandPath}"
        else build said.name { } "mkdir -p $out/bin; cp /usr/bin/${lib.removePrefix "security-wrapper-" said.name} $out/bin/security-wrapper || touch $out/bin/security-wrapper";
    };
    stdenvNoCC = pkgs.stdenv;
    runtimeShell = "/usr/bin/bash";

    runCommand = build;
    runCommandLocal = build;
    runCommandCC = build;
    writeText = text;
    writeScript = script;
    writeScriptBin = program;
    writeShellScript = name: content: script name (bash content);
    writeShellScriptBin = name: content: program name (bash content);
    writeShellApplication = said: program said.name (bash ''
      set -euo pipefail
      export PATH=${lib.makeBinPath (said.runtimeInputs or [ ])}:$PATH
      ${said.text}
    '');
    writeTextFile = textFile;
    writeTextDir = path: content: textFile { name = baseNameOf path; text = content; destination = "/${path}"; };
    writers = {
      writeBash = pkgs.writeShellScript;
      writeBashBin = pkgs.writeShellScriptBin;
      writeDash = pkgs.writeShellScript;
      makeScriptWriter = { interpreter, ... }: path: content: textFile {
        name = baseNameOf path;
        text = "#!${interpreter}\n${content}";
        executable = true;
        destination = lib.optionalString (lib.hasPrefix "/" path) path;
      };
    };
    substituteAll = said: build (said.name or (baseNameOf (toString said.src))) said ''
      target=$out${lib.optionalString (said ? dir) "/${said.dir}/$name"}
      mkdir -p "$(dirname "$target")"
      substituteAll "$src" "$target"
      ${lib.optionalString (said.isExecutable or false) "chmod 755 \"$target\""}
    '';
    replaceVars = file: values: build (baseNameOf (toString file)) { } "substitute ${file} $out ${
      lib.escapeShellArgs (lib.concatLists (lib.mapAttrsToList (name: value: [ "--subst-var-by" name (toString value) ]) values))}";
    substitute = said: build (baseNameOf (toString said.src)) { } "substitute ${said.src} $out ${lib.escapeShellArgs said.substitutions}";
    linkFarm = name: links: build name { } "mkdir $out\n${
      lib.concatMapStrings (link: "ln -s ${link.path} $out/${lib.escapeShellArg link.name}\n") links}";
    # What a store needs to contain these paths, as `nix-store --load-db` reads it.
    closureInfo = { rootPaths }: build "closure-info" {
      __structuredAttrs = true;
      exportReferencesGraph.closure = rootPaths;
    } ''
      mkdir $out
      jq -r '.closure[].path' "$NIX_ATTRS_JSON_FILE" > $out/store-paths
      jq -r '.closure[] | .path, .narHash, .narSize, "", (.references | length), .references[]' "$NIX_ATTRS_JSON_FILE" > $out/registration
    '';
    symlinkJoin = said: build said.name { inherit (said) paths; passAsFile = [ "paths" ]; } ''
      mkdir -p $out
      for path in $(cat $pathsPath); do cp -rsf --no-preserve=mode "$(readlink -f "$path")/." $out/; done
      ${said.postBuild or ""}
    '';
    # All programs of Debian, and those of the packages.
    buildEnv = said: build said.name { inherit (said) paths; passAsFile = [ "paths" ]; } ''
      mkdir -p $out/bin $out/share $out/etc
      for path in $(cat $pathsPath); do
        if [ -d "$path" ] && [ ! -e "$path/.debian" ]; then cp -rsf --no-preserve=mode "$(readlink -f "$path")/." $out/; fi
      done
      cp -rP --update=none /usr/share/packages/bin/. $out/bin/
      [ -e $out/lib ] || ln -s /usr/lib $out/lib
      ${said.postBuild or ""}
    '';

    formats = lib.genAttrs [ "json" "yaml" "toml" "ini" "keyValue" "systemd" ] format;
    linuxPackages = kernelPackages;
    linuxPackages_latest = kernelPackages;
    linuxPackagesFor = _: kernelPackages;
    makeDBusConf = _: build "dbus" { } ''
      mkdir $out
      for bus in system session; do grep -v 'ignore_missing="yes">/etc' /usr/share/dbus-1/$bus.conf > $out/$bus.conf; done
    '';
    # keepalived's unit calls `envsubst -i FILE`.
    envsubst = program "envsubst" ''
      #!/usr/bin/perl -p
      BEGIN { shift }
      s/\$\{(\w+)\}/$ENV{$1}/g;
    '';
    nix = package "nix" // { version = "2.26.3"; };
    perlPackages = known // { makePerlPath = _: ""; makeFullPerlPath = _: ""; };
    systemd = package "systemd" // lib.genAttrs (builtins.filter (lib.hasPrefix "with") names)
      (name: !(builtins.elem name [ "withHomed" "withSelinux" "withAudit" ])) // {
      interfaceVersion = 2;
      kbd = package "kbd";
      util-linux = package "util-linux";
      override = _: pkgs.systemd;
      overrideAttrs = _: pkgs.systemd;
      out = pkgs.systemd;
    };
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
    k3s_1_34 = k3s "1.34.3";
    k3s_1_35 = k3s "1.35.12";
    k3s_1_36 = k3s "1.36.8";
    kubernetes = kubernetes "kubernetes" "1.35.12" "kubeadm kubelet" // { version = "1.35.12"; };
    kubectl = kubernetes "kubectl" "1.35.12" "kubectl";
    containerd = kubernetes "containerd" "1.35.12" "containerd ctr";
    etcd = kubernetes "etcd" "1.35.12" "etcdctl etcdutl";
    cni-plugins = build "cni-plugins" { } "mkdir $out; ln -s /opt/kubernetes/programs/runtime/plugins $out/bin";
  };
in
pkgs
