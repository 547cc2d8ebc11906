"""Measures the size of an incremental backup, and what a backup costs the writers. It shares the machine with three nodes."""

import contextlib
import os
import re
import shutil
import statistics
import time

from harness.processes import Process
from storage.disk_store import DiskStore
from support.report import Report, option_parser, positive


def back_up(store, name, *options):
    """Returns the bytes that the members have sent."""
    return int(re.search(r"sent (\d+) bytes", store.back_up(name, "--full-speed", *options))[1])


def rate_during(store, work):
    """Returns the increments a second, and the seconds that the work takes."""
    with contextlib.closing(store.connect(1)) as call:
        first = call("INCR", "count")
        began = time.monotonic()
        work()
        seconds = time.monotonic() - began
        return (call("INCR", "count") - first) / seconds, seconds


def main():
    parser = option_parser("backup", __doc__, seconds=None)
    parser.add_argument("--megabytes", type=positive(int), default=4000, help="the size of the streams and the files together (4000)")
    options = parser.parse_args()
    half = options.megabytes // 2
    report = Report()
    with DiskStore() as store:
        for name, megabytes, base in [
            ("first", range(half), []),
            ("next", range(half, half + half // 100), ["--base", store.path("first")]),
        ]:
            store.write_records(megabytes)
            store.write_files(megabytes)
            report.add(f"bytes of the {name} backup", back_up(store, name, *base))
        for name in ("first", "next"):
            shutil.rmtree(store.path(name))

        pairs = []
        with Process(["valkey-benchmark", "-p", store.ports[0], "-c", 50, "-n", 10**9, "-q", "INCR", "count"], log=store.path("load.log")):
            for _ in range(3):
                os.sync()
                alone, _ = rate_during(store, lambda: time.sleep(5))
                pairs.append((alone, *rate_during(store, lambda: store.back_up("whole"))))
                shutil.rmtree(store.path("whole"))
    for name, figures in zip(
        ["writes a second, alone", "writes a second, during a backup", "seconds of a whole backup"], zip(*pairs, strict=True), strict=True
    ):
        report.add(name, statistics.median(figures))
    report.at_most(0.05, "bytes after 1 % was added / bytes of the first backup", "bytes of the next backup", "bytes of the first backup")
    report.at_least(0.7, "rate of 50 writers during a backup / alone", "writes a second, during a backup", "writes a second, alone")
    report.finish(options.json)


if __name__ == "__main__":
    main()
