# Removes the credentials from a document that is written to the Nix store. Tokens are left out, because nix8s generates them. Other
# credentials become references to a missing secret, so that the result cannot be applied with an empty password.
{ lib }:
let
  missing = "\${secret:not-exported}";
  isLiteral = value: builtins.isString value && value != "" && !lib.hasInfix "\${secret:" value;
  # A test in redacted/word.rs keeps this list equal to the list that hides credentials in output.
  endings = "password|passwd|passphrase|token|apikey|privatekey|secretkey|accesskey|accountkey|authkey|customerkey|joinkey|licensekey|masterkey|presharedkey|encryptionkey|signingkey|clientsecret|credentials|connstr|connectionstring|psk|secretkeybase|bindpw|erlangcookie|dsn|authorization";
  isCredential =
    name:
    let
      lower = lib.toLower name;
      letters = lib.replaceStrings [ "-" "_" "." ] [ "" "" "" ] lower;
    in
    !lib.hasInfix "existing" lower
    && (
      builtins.match ".*(${endings})" letters != null
      || builtins.match "(.*[_.])?(secret|pass|pwd)" lower != null
    );
  withoutLogins =
    text:
    lib.concatMapStrings (
      part: if builtins.isList part then "${builtins.head part}${missing}@" else part
    ) (builtins.split "(://[^/:@[:space:]]*:)[^/[:space:]]+@" text);
  replace =
    isSecret: value:
    if builtins.isAttrs value then
      lib.mapAttrs (
        key: below:
        let
          name = if key == "value" && builtins.isString (value.name or null) then value.name else key;
          isData = value.kind or null == "Secret" && (key == "data" || key == "stringData");
        in
        replace (isSecret || isData || builtins.isString below && isCredential name) below
      ) value
    else if builtins.isList value then
      map (replace isSecret) value
    else if !isLiteral value then
      value
    else if isSecret then
      missing
    else
      withoutLogins value;
  at =
    path: change: value:
    if path == [ ] then
      change value
    else if builtins.isAttrs value then
      lib.mapAttrs (
        key: below:
        if
          builtins.elem (builtins.head path) [
            key
            "*"
          ]
        then
          at (builtins.tail path) change below
        else
          below
      ) value
    else
      value;
  update = path: at (lib.splitString "." path);
  drop =
    value:
    if builtins.isAttrs value then
      lib.filterAttrs (key: below: !(isCredential key && isLiteral below)) (lib.mapAttrs (_: drop) value)
    else
      value;
in
document:
lib.pipe document [
  (update "provisioning.terraform" drop)
  (update "clusters.*.secrets" drop)
  (update "clusters.*.etcd" drop)
  (update "clusters.*.helm" (replace false))
  (update "clusters.*.manifests" (replace false))
  (update "clusters.*.cozystack.values" (replace false))
  (update "clusters.*.gates" (replace false))
]
