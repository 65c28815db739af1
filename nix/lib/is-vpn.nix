# Whether Tailscale or WireGuard creates the interface with this name. crates/nix8s-core/src/model/hardware/equipment.rs has the same
# rule.
name: name != null && builtins.match "(tailscale|wg).*" name != null
