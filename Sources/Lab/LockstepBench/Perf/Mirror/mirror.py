"""Takes the figures for `lockstep-lab perf mirror`, and prints each as a name, a tab and a whole number."""

import collections
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time

LOCKSTEP, LAB, SECONDS, MIRROR_FOLDER = sys.argv[1:]
EAST, WEST = f"east-{os.getpid()}", f"west-{os.getpid()}"
SEEDS = ",".join(f"10.79.0.1:{7400 + number}" for number in range(3))
SETTINGS = {"LOCKSTEP_CLUSTER": "perf-mirror", "LOCKSTEP_SECURITY": "plaintext", "LOCKSTEP_KEY": os.urandom(16).hex()}


def ip(text):
    subprocess.run(["ip", *text.split()], check=True)


def start(stack, region, *command, **variables):
    process = subprocess.Popen(
        ["ip", "netns", "exec", region, *command], env=os.environ | SETTINGS | variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def connect_regions(stack, work):
    """Joins two namespaces by a wire that delays each direction by 40 ms."""
    for region in (EAST, WEST):
        ip(f"netns add {region}")
        stack.callback(ip, f"netns del {region}")
        ip(f"-n {region} link set lo up")
        ip(f"-n {region} tuntap add wire mode tap")
    start(stack, EAST, "vde_switch", "--hub", "--tap", "wire", "--sock", f"{work}/switch")
    time.sleep(0.5)
    start(stack, WEST, "wirefilter", "-v", f"{work}/switch:tap://wire", "-d", "40")
    for number, region in enumerate((EAST, WEST), 1):
        ip(f"-n {region} address add 10.79.0.{number}/24 dev wire")
        ip(f"-n {region} link set wire txqueuelen 10000 up")


def measure(has_mirror):
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        settings = {"LOCKSTEP_EXPECTING": "3", "LOCKSTEP_SEEDS": SEEDS}
        if has_mirror:
            far = stack.enter_context(tempfile.TemporaryDirectory(dir=MIRROR_FOLDER))
            settings["LOCKSTEP_MIRROR"] = "witness:10.79.0.2:7500"
            start(stack, WEST, LOCKSTEP, "mirror", "witness", "--listen", "10.79.0.2:7500", "--data", f"{far}/witness")
            start(stack, WEST, LOCKSTEP, "mirror", "run", "--from", SEEDS, "--to", f"{far}/mirror")
        for number, (name, listen) in enumerate(zip("cba", SEEDS.split(","), strict=True)):
            own = {"LOCKSTEP_NAME": name, "LOCKSTEP_LISTEN": listen, "LOCKSTEP_DATA_DIRECTORY": f"{work}/{name}"}
            caller = start(stack, EAST, LAB, "perf", "mirror-member", "--seconds", SECONDS if number == 2 else "0", **settings, **own)
        lines = caller.stdout.read().splitlines()
        if caller.wait():
            sys.exit("\n".join(lines))
        return [line.split("\t") for line in lines]


figures = collections.defaultdict(list)
with contextlib.ExitStack() as regions:
    connect_regions(regions, regions.enter_context(tempfile.TemporaryDirectory()))
    for has_mirror in [False, True] * 3:
        for load, figure, value in measure(has_mirror):
            figures[f"{load}, {'mirror' if has_mirror else 'alone'}, {figure}"].append(int(value))
for name, values in sorted(figures.items()):
    print(f"{name}\t{int(statistics.median(values))}")
