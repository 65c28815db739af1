# The host requirements of platforms that run on Kubernetes. nix8s installs the platforms themselves through the API, not with
# these modules.
{
  imports = [
    ./cozystack.nix
    ./metallb.nix
    ./network.nix
  ];
}
