# Service settings for a unit that waits for an interface with an address, which may never appear. A boot or a switch waits only
# until the timeout, and the unit then retries by itself.
{
  Type = "oneshot";
  TimeoutStartSec = "1min";
  Restart = "on-failure";
  RestartSec = "10s";
}
