#!/usr/bin/env bash
# Draws the picture in the README from a simulated installation in tmux: picture.sh NIX8S > docs/installation.svg
# With `status` as the second argument, it draws the live status during an outage, for docs/status.svg.
# Needs tmux and Python's rich (Debian: python3-rich).
set -euo pipefail
PATH=$(dirname "$(realpath "$1")"):$PATH
HOME=$(mktemp -d)
export HOME
unset XDG_CONFIG_HOME XDG_STATE_HOME NIX8S_STATE_DIR NIX8S_CONFIG
terminal() { tmux -u -f /dev/null -S "$HOME/tmux" "$@"; }
trap 'terminal kill-server; rm -rf "$HOME"' EXIT
wait_for() {
  until terminal capture-pane -p | grep -q "$1"; do
    [ "$SECONDS" -lt 120 ] || exit 1
    sleep 0.1
  done
}

cd "$HOME"
nix8s init --example >/dev/null 2>&1
if [ "${2-}" = status ]; then
  { nix8s apply --simulate --yes && nix8s simulate power-off worker2; } >/dev/null 2>&1
  terminal new-session -d -x 100 -y 24 nix8s status --watch --simulate
  wait_for Unreachable
else
  terminal new-session -d -x 100 -y 44 sh -c 'echo "$ nix8s apply --simulate"; nix8s apply --simulate --pace 0.5'
  wait_for 'y/N'
  terminal send-keys y Enter
  wait_for '1m[0-9]*s runs'
fi
terminal capture-pane -p -e | python3 -c '
import io, re, sys
from rich.console import Console
from rich.text import Text
console = Console(record=True, width=100, file=io.StringIO())
console.print(Text.from_ansi(sys.stdin.read().rstrip()))
# The picture must not load fonts from another server.
print(re.sub(r"@font-face {.*?}|<!--.*?-->", "", console.export_svg(title="", unique_id="t"), flags=re.S))' | sed 's/ *$//' | cat -s
