# The address arithmetic that configurations need. For IPv6, only networks that end in `::` are supported.
{ lib }:
let
  toInt =
    text: builtins.foldl' (sum: part: sum * 256 + lib.toIntBase10 part) 0 (lib.splitString "." text);
  power = exponent: if exponent == 0 then 1 else 2 * power (exponent - 1);
  toText =
    number:
    lib.concatMapStringsSep "." (shift: toString (lib.mod (number / power shift) 256)) [
      24
      16
      8
      0
    ];
  parsed =
    path: cidr:
    let
      parts = builtins.match "([0-9]+[.][0-9]+[.][0-9]+[.][0-9]+)/([0-9]+)" cidr;
      length = lib.toIntBase10 (builtins.elemAt parts 1);
      size = power (32 - length);
      address = toInt (builtins.elemAt parts 0);
    in
    if parts == null then
      throw "${path}: ${cidr} is neither an IPv4 network nor an IPv6 network that ends in ::. Set clusterDns."
    else
      {
        inherit size;
        first = address - lib.mod address size;
      };
in
{
  # The nth address of a network, or the network address if the network is too small.
  at =
    path: place: cidr:
    let
      v6 = builtins.match "([0-9a-fA-F:]*::)/([0-9]+)" cidr;
      net = parsed path cidr;
    in
    if v6 != null then
      lib.toLower (lib.head v6 + lib.toHexString place)
    else
      toText (if place < net.size then net.first + place else net.first);
}
