"""A BMC at https://127.0.0.1:8000: sushy-tools keeps the Redfish state, and this script runs QEMU accordingly.

The QEMU driver of sushy-tools needs libvirt, so the script uses the driver `fake`, which reports every change to a URL.
"""

import http.server
import json
import os
import pathlib
import queue
import ssl
import subprocess
import threading
import urllib.request

UUID = "27946b59-9e44-4fa7-8e91-f3527a1ef094"
MAC = "52:54:00:12:34:56"
SYSTEM = f"https://127.0.0.1:8000/redfish/v1/Systems/{UUID}"
changes: queue.Queue[dict[str, str]] = queue.Queue()


class Listener(http.server.BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        changes.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def call_bmc(method: str, path: str = "", body: object = None) -> None:
    headers = {"Authorization": "Basic YWRtaW46Y29ycmVjdCBob3JzZQ==", "Content-Type": "application/json"}
    request = urllib.request.Request(SYSTEM + path, json.dumps(body).encode() if body else None, headers, method=method)
    try:
        urllib.request.urlopen(request, context=ssl.create_default_context(cafile="bmc.pem")).close()
    except OSError:
        pass


def boot(from_network: bool) -> subprocess.Popen[bytes]:
    os.makedirs("tpm", exist_ok=True)
    tpm = "swtpm socket --tpm2 --daemon --terminate --tpmstate dir=$PWD/tpm --ctrl type=unixio,path=$PWD/tpm.sock"
    qemu = f"""qemu-system-x86_64 -accel tcg -machine q35,graphics=off -cpu Westmere -m 2048 -nodefaults -display none -uuid {UUID}
        -no-reboot -action watchdog=none -device virtio-rng-pci
        -chardev socket,id=console,path=console.sock,server=on,wait=off,logfile=console,logappend=on -serial chardev:console
        -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd -drive if=pflash,format=raw,file=variables
        -fw_cfg name=opt/org.tianocore/IPv6Support,string=no
        -chardev socket,id=tpm,path=tpm.sock -tpmdev emulator,id=tpm,chardev=tpm -device tpm-tis,tpmdev=tpm
        -netdev tap,id=lan,ifname=server,script=no,downscript=no
        -device virtio-net-pci,netdev=lan,mac={MAC},acpi-index=1,romfile={",bootindex=0" if from_network else ""}
        -drive if=none,id=medium,format=raw,readonly=on,file=medium -device virtio-blk-pci,drive=medium,serial=medium
        -drive if=none,id=disk,format=raw,file=disk,cache=unsafe -device virtio-blk-pci,drive=disk,serial=system,bootindex=1"""
    return subprocess.Popen(f"until {tpm}; do sleep 1; done; exec {' '.join(qemu.split())}", shell=True)


os.chdir("server")
system = {"uuid": UUID, "name": "server", "power_state": "Off", "external_notifier": True, "nics": [{"mac": MAC}]}
settings = {"FAKE_DRIVER": True, "FAKE_SYSTEMS": [system], "LISTEN_IP": "127.0.0.1", "STATE_DIR": os.getcwd()}
settings |= {key: os.path.abspath(name) for key, name in [("SSL_CERT", "bmc.pem"), ("SSL_KEY", "bmc.key"), ("AUTH_FILE", "bmc.users")]}
pathlib.Path("sushy.conf").write_text("".join(f"SUSHY_EMULATOR_{key} = {value!r}\n" for key, value in settings.items()))
threading.Thread(target=http.server.HTTPServer(("127.0.0.1", 9999), Listener).serve_forever, daemon=True).start()
subprocess.Popen("PYTHONPATH=sushy exec python3 -m sushy_tools.emulator.main --config sushy.conf > sushy.log 2>&1", shell=True)

qemu, is_on = None, False
while True:
    try:
        change = changes.get(timeout=2)
    except queue.Empty:
        # The driver completes a change of the power only when the system is read.
        call_bmc("GET")
    else:
        was_on, is_on = is_on, change["power_state"] == "On"
        if is_on and not was_on:
            qemu = boot(change.get("boot_device") == "Pxe")
            # The driver ignores `Once`.
            call_bmc("PATCH", body={"Boot": {"BootSourceOverrideTarget": "Hdd"}})
        elif qemu and not is_on:
            qemu.kill()
            qemu.wait()
            qemu = None
    if qemu and qemu.poll() is not None:
        if b"Power down" in pathlib.Path("console").read_bytes()[-200:]:
            qemu = None
            call_bmc("POST", "/Actions/ComputerSystem.Reset", {"ResetType": "ForceOff"})
        else:
            qemu = boot(False)
