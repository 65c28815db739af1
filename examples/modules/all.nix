# A NixOS module for a single machine, the member `all` in every-key.yaml.
{
  boot.kernel.sysctl."vm.max_map_count" = 1048576;
}
