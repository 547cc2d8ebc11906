"""Takes the figures for `lockstep-lab perf files`, and prints each as a name, a tab and a whole number."""

import contextlib
import ctypes
import itertools
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

LOCKSTEP, SECONDS = sys.argv[1], float(sys.argv[2])
CLONE_NEWNET = 0x40000000
# MooseFS refuses a master on 127.0.0.1.
ADDRESS = "10.77.0.1"


def start(stack, *command, **variables):
    process = subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(process.wait)
    stack.callback(process.kill)


def mount(stack, folder, *command, **variables):
    folder.mkdir()
    stack.callback(subprocess.run, ["fusermount3", "-uzq", folder])
    start(stack, *command, folder, **variables)
    deadline = time.monotonic() + 60
    while not folder.is_mount():
        if time.monotonic() > deadline:
            sys.exit(f"{command[0]} has not mounted within a minute.")
        time.sleep(0.05)
    return folder


def lockstep(stack, work):
    """Returns one mount twice, because a mount caches by itself while no file changes."""
    cluster = f"perf-files-{os.getpid()}"
    start(stack, LOCKSTEP, "store", "--data", work / "data", "--nodes=3", f"--port={10000 + os.getpid() % 20000}", LOCKSTEP_CLUSTER=cluster)
    folder = mount(stack, work / "mount", LOCKSTEP, "mount", LOCKSTEP_CLUSTER=cluster)
    return folder, folder


def moosefs(stack, work):
    """Returns a mount without caches, and a mount that caches names and attributes. By default, `fsync` does not wait for a disk."""

    def serve(program, name, **settings):
        (work / name).mkdir(exist_ok=True)
        settings |= {"WORKING_USER": "root", "WORKING_GROUP": "root", "DATA_PATH": work / name}
        (work / f"{name}.cfg").write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
        start(stack, program, "-f", "-c", work / f"{name}.cfg")

    (work / "master").mkdir()
    (work / "master/metadata.mfs").write_text("MFSM NEW")
    (work / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
    serve("mfsmaster", "master", EXPORTS_FILENAME=work / "exports")
    time.sleep(2)
    for number in range(3):
        (work / f"chunks-{number}").mkdir()
        (work / f"disks-{number}").write_text(f"{work}/chunks-{number}\n")
        disks = work / f"disks-{number}"
        serve("mfschunkserver", f"server-{number}", MASTER_HOST=ADDRESS, CSSERV_LISTEN_PORT=9422 + number, HDD_CONF_FILENAME=disks)
    uncached = ",".join(f"mfs{name}cacheto=0" for name in ["attr", "xattr", "entry", "direntry", "negentry"])
    folder = mount(stack, work / "mount", "mfsmount", "-f", "-H", ADDRESS, "-o", uncached)
    subprocess.run(["mfssetgoal", "3", folder], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mfssettrashtime", "0", folder], check=True, stdout=subprocess.DEVNULL)
    # The master places copies only on the chunk servers that have registered.
    time.sleep(5)
    return folder, mount(stack, work / "cached", "mfsmount", "-f", "-H", ADDRESS, "-o", "mfsattrcacheto=1,mfsentrycacheto=1")


def median_time(operation, before=lambda: None):
    operation()
    times, end = [], time.monotonic() + SECONDS
    while len(times) < 5 or time.monotonic() < end:
        before()
        begin = time.perf_counter_ns()
        operation()
        times.append(time.perf_counter_ns() - begin)
    return int(statistics.median(times))


def measure(folder, cached):
    """Yields the median nanoseconds of each operation."""
    numbers, small, large = itertools.count(), os.urandom(4096), os.urandom(1 << 20)
    file = os.open(folder / "file", os.O_RDWR | os.O_CREAT)

    def write_small():
        os.pwrite(file, small, next(numbers) % 1024 * len(small))
        os.fsync(file)

    def write_large():
        with open(folder / "large", "wb", buffering=0) as output:
            for _ in range(64):
                output.write(large)
            os.fsync(output.fileno())

    def read_large():
        with open(folder / "large", "rb", buffering=0) as source:
            os.posix_fadvise(source.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            while source.read(len(large)):
                pass

    # A change ends Lockstep's read leases, and the leases come back after a second without changes.
    yield "stat without caches", median_time((folder / "file").stat, before=lambda: os.utime(file))
    time.sleep(1.5)
    yield "stat with caches", median_time((cached / "file").stat)
    for name, operation in {
        "create and close": lambda: os.close(os.open(folder / str(next(numbers)), os.O_WRONLY | os.O_CREAT | os.O_EXCL)),
        "write 4 KiB and fsync": write_small,
        "write 64 MiB and fsync": write_large,
        "read 64 MiB": read_large,
    }.items():
        yield name, median_time(operation)
    os.close(file)


if not all(map(shutil.which, ["mfsmaster", "mfschunkserver", "mfsmount"])):
    sys.exit("MooseFS is missing. Install moosefs-master, moosefs-chunkserver and moosefs-client.")
if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
    sys.exit("No network namespace can be made. Run this command as root.")
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)
for system, begin in {"lockstep": lockstep, "MooseFS": moosefs}.items():
    # Not in /tmp, which is often in memory.
    with tempfile.TemporaryDirectory(dir="/var/tmp", ignore_cleanup_errors=True) as work, contextlib.ExitStack() as stack:
        for name, nanoseconds in measure(*begin(stack, Path(work))):
            print(f"{name}, {system}\t{nanoseconds}", flush=True)
