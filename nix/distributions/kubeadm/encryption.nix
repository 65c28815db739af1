# Adds the encryption of Secrets to a finished ClusterConfiguration. As a default, the flag would be lost as soon as the
# user sets another flag of the API server.
{ lib }:
document:
let
  directory = "/var/lib/nix8s/encryption";
  flag = lib.nameValuePair "encryption-provider-config" "${directory}/config.json";
in
lib.recursiveUpdate document {
  apiServer.extraArgs =
    if lib.hasSuffix "v1beta3" document.apiVersion then
      lib.listToAttrs [ flag ]
    else
      document.apiServer.extraArgs or [ ] ++ [ flag ];
  apiServer.extraVolumes = document.apiServer.extraVolumes or [ ] ++ [
    {
      name = "nix8s-encryption";
      hostPath = directory;
      mountPath = directory;
      readOnly = true;
    }
  ];
}
