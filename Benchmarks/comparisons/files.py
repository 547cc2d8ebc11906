"""Measures a mount of the store beside MooseFS, each with three copies on this host. The figures are medians.

The measurement needs root, because it runs in a network namespace.
"""

import contextlib
import itertools
import os
import statistics
import time

from harness.namespaces import Network, isolate
from harness.ports import is_open
from harness.processes import run
from harness.store import Store, start_mount
from harness.waiting import until
from support.programs import workplace
from support.report import Report, option_parser

# The goal for the ratio of the times of each operation.
GOALS = {
    "stat without caches": 1,
    "stat with caches": 1,
    "create and close": 0.5,
    "write 4 KiB and fsync": 0.5,
    "write 64 MiB and fsync": 1 / 3,
}
MASTER_PORT = 9421
FIRST_CHUNK_SERVER_PORT = 9422


def unmount(folder):
    if folder.is_mount():
        run("fusermount3 -uz", folder)


@contextlib.contextmanager
def lockstep_mounts():
    """Yields one mount twice, because a mount caches by itself while no file changes."""
    with Store() as store:
        folder = store.path("mount")
        folder.mkdir()
        with start_mount(store, folder):
            try:
                yield folder, folder
            finally:
                unmount(folder)


@contextlib.contextmanager
def moosefs_mounts():
    """Yields a mount without caches, and a mount that caches names and attributes. By default, `fsync` does not wait for a disk."""
    # MooseFS refuses a master on 127.0.0.1.
    address = Network().address
    with workplace() as (work, processes):

        def serve(program, name, **settings):
            (work / name).mkdir(exist_ok=True)
            settings |= {"WORKING_USER": "root", "WORKING_GROUP": "root", "DATA_PATH": work / name}
            (work / f"{name}.cfg").write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
            processes.start([program, "-f", "-c", work / f"{name}.cfg"], log=work / f"{name}.log")

        def mount(name, options):
            folder = work / name
            folder.mkdir()
            processes.start(["mfsmount", "-f", "-H", address, "-o", options, folder], log=work / f"{name}.log")
            processes.callback(unmount, folder)
            until(folder.is_mount, "MooseFS is mounted")
            return folder

        (work / "master").mkdir()
        (work / "master/metadata.mfs").write_text("MFSM NEW")
        (work / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
        serve("mfsmaster", "master", EXPORTS_FILENAME=work / "exports")
        until(lambda: is_open(MASTER_PORT, address), "the master of MooseFS listens")
        for number in range(3):
            chunks = work / f"chunks-{number}"
            chunks.mkdir()
            disks = work / f"disks-{number}"
            disks.write_text(f"{chunks}\n")
            port = FIRST_CHUNK_SERVER_PORT + number
            serve("mfschunkserver", f"server-{number}", MASTER_HOST=address, CSSERV_LISTEN_PORT=port, HDD_CONF_FILENAME=disks)
        uncached = mount("uncached", ",".join(f"mfs{name}cacheto=0" for name in ["attr", "xattr", "entry", "direntry", "negentry"]))
        run("mfssetgoal 3", uncached)
        run("mfssettrashtime 0", uncached)
        # The master places copies only on the chunk servers that have registered.
        time.sleep(5)
        yield uncached, mount("cached", "mfsattrcacheto=1,mfsentrycacheto=1")


def median_time(operation, seconds, before=lambda: None):
    operation()
    times = []
    end = time.monotonic() + seconds
    while len(times) < 5 or time.monotonic() < end:
        before()
        begin = time.perf_counter_ns()
        operation()
        times.append(time.perf_counter_ns() - begin)
    return statistics.median(times)


def measure(folder, cached, seconds):
    """Yields the median nanoseconds of each operation."""
    numbers = itertools.count()
    small = os.urandom(4096)
    large = os.urandom(1 << 20)
    file = os.open(folder / "file", os.O_RDWR | os.O_CREAT)

    def create():
        os.close(os.open(folder / str(next(numbers)), os.O_WRONLY | os.O_CREAT | os.O_EXCL))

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
    yield "stat without caches", median_time((folder / "file").stat, seconds, before=lambda: os.utime(file))
    time.sleep(1.5)
    yield "stat with caches", median_time((cached / "file").stat, seconds)
    yield "create and close", median_time(create, seconds)
    yield "write 4 KiB and fsync", median_time(write_small, seconds)
    yield "write 64 MiB and fsync", median_time(write_large, seconds)
    yield "read 64 MiB", median_time(read_large, seconds)
    os.close(file)


def main():
    options = option_parser("files", __doc__, seconds=3.0).parse_args()
    isolate("mfsmaster", "mfschunkserver", "mfsmount", "fusermount3")
    report = Report()
    for system, mounts in [("Lockstep", lockstep_mounts), ("MooseFS", moosefs_mounts)]:
        with mounts() as (uncached, cached):
            for name, nanoseconds in measure(uncached, cached, options.seconds):
                report.add(f"{name}, ns, {system}", nanoseconds)
    for name, bound in GOALS.items():
        report.at_most(bound, f"time to {name} / MooseFS", f"{name}, ns, Lockstep", f"{name}, ns, MooseFS")
    report.finish(options.json)


if __name__ == "__main__":
    main()
