"""Causes one fault after the other under all loads. After each fault, every load must go on without an operator.

Faults that end all nodes come only in the first fifth of the time, and at the end. In between, the first node and the mounts keep
running, so that their memory, descriptors and disk show any leak. The logs stay in the folder that the soak names.
"""

import collections
import os
import random
import re
import shutil
import signal
import threading
import time
import traceback
from pathlib import Path

import pytest

from harness.faults import false_clock, full_disk, lossy_link, narrow_link, slow_disk, throttled_process
from harness.processes import run, run_lockstep
from harness.waiting import until
from soak.loads import LOADS, write_archive
from soak.region import COMMAND_SECONDS, NODES, RECOVERY_SECONDS, Region, identity

pytestmark = pytest.mark.isolated

# In a shorter soak, the logs have not yet reached the size at which snapshots replace them.
LEAK_CHECK_SECONDS = 1800
SURVIVOR, *MORTALS = NODES


class Faults:
    """Each public method causes a fault, which `Region.heal` ends."""

    def __init__(self, region, draw):
        self.region = region
        self.draw = draw
        self.total = [self.kill_all, self.rolling_restart, self.promotion]
        self.partial = [
            self.kill,
            self.leave,
            self.freeze,
            self.partition,
            self.one_way_cut,
            self.network_outage,
            self.lost_disk,
            self.full_disk,
            self.wrong_clock,
            self.slow_disk,
            self.slow_link,
            self.slow_process,
            self.backup,
            self.resize,
            self.lost_fence,
            region.kill_workers,
        ]

    def _cut(self, pairs):
        for sender, receiver in pairs:
            if sender != receiver:
                self.region.hosts[sender].block(self.region.hosts[receiver])

    def kill(self):
        self.region.end(*self.draw.sample(MORTALS, self.draw.randint(1, 3)))

    def kill_all(self):
        self.region.end(*NODES)

    def leave(self):
        self.region.end(self.draw.choice(MORTALS), by=signal.SIGTERM)

    def rolling_restart(self):
        for node in NODES:
            self.region.heal()
            self.region.end(node, by=signal.SIGTERM)

    def freeze(self):
        process = self.region.processes[self.draw.choice(sorted(self.region.processes))]
        with process.stopped():
            time.sleep(self.draw.uniform(0.5, 15))

    def partition(self):
        side = self.draw.sample(NODES, self.draw.randint(1, 2))
        self._cut((one, other) for one in NODES for other in NODES if (one in side) != (other in side))

    def one_way_cut(self):
        self._cut([self.draw.sample(NODES, 2)])

    def network_outage(self):
        self._cut((one, other) for one in NODES for other in NODES)

    def lost_disk(self):
        node = self.draw.choice(MORTALS)
        self.region.end(node)
        shutil.rmtree(f"{node}/data")
        log = Path(f"{node}.log")
        log_start, syncs, start = log.stat().st_size, self.region.sync_count(node), time.monotonic()
        self.region.heal()
        seconds = time.monotonic() - start
        transfers = [line for line in log.read_bytes()[log_start:].decode(errors="replace").splitlines() if "a log has caught up" in line]
        files, size = (sum(int(re.search(rf" {field}=(\d+)", line)[1]) for line in transfers) for field in ("files", "snapshot-bytes"))
        syncs = self.region.sync_count(node) - syncs
        print(f"    {node} has recovered in {seconds:.0f} s: {len(transfers)} transfers, {files} files, {size >> 20} MiB, {syncs} syncs")

    def full_disk(self):
        node = self.draw.choice(MORTALS)
        with full_disk(self.region.target(node)):
            time.sleep(10)
            self.region.end(node)

    def _slow_down(self, fault):
        with fault(self.region.target(self.draw.choice(MORTALS))):
            time.sleep(self.draw.uniform(3, 15))

    def slow_disk(self):
        self._slow_down(slow_disk)

    def slow_link(self):
        self._slow_down(self.draw.choice([lossy_link, narrow_link]))

    def slow_process(self):
        self._slow_down(throttled_process)

    def backup(self):
        """Takes an incremental backup during a failover."""
        self.region.end(self.draw.choice(MORTALS))
        base = "--base backup" if os.path.exists("backup") else ""
        run_lockstep(f"backup --to next {base}", timeout=COMMAND_SECONDS)
        shutil.rmtree("backup", ignore_errors=True)
        os.rename("next", "backup")

    def wrong_clock(self):
        node = self.draw.choice(MORTALS)
        self.region.end(node)
        self.region.start(node, **false_clock(FAKETIME=self.draw.choice(["+20", "-20"])))
        time.sleep(10)
        self.region.end(node)

    def resize(self):
        run_lockstep(f"shards resize store --to {self.draw.randint(2, 5)}", timeout=COMMAND_SECONDS)

    def lost_fence(self):
        self.region.end(*self.draw.sample(["mirror", "witness"], self.draw.randint(1, 2)))

    def promotion(self):
        """Replaces the data of all nodes by that of the mirror. The loads would notice any loss."""
        run_lockstep(f"mirror promote mirror/data --name {SURVIVOR}", settings=identity("mirror"), timeout=COMMAND_SECONDS)
        self.region.end(*NODES, "mirror")
        for node in NODES:
            shutil.rmtree(f"{node}/data")
        run(f"mv mirror/data {SURVIVOR}/data")
        for node in MORTALS:
            run_lockstep(f"log prepare {SURVIVOR}/data --name {node} --to {node}/data", timeout=COMMAND_SECONDS)


class Soak:
    def __init__(self, region, seed):
        self.region = region
        self.draw = random.Random(seed)
        self.successes = {load.__name__: 0 for load in LOADS}
        self.caused = collections.Counter()
        self.errors = []

    def drive(self, load):
        try:
            for _ in load(self.region):
                self.successes[load.__name__] += 1
                time.sleep(0.1)
        except Exception:
            self.errors.append(traceback.format_exc())

    def wait_for_loads(self):
        before = dict(self.successes)

        def stuck():
            assert not self.errors, self.errors[0]
            return [name for name, count in before.items() if self.successes[name] < count + 5]

        until(lambda: not stuck(), lambda: f"the loads {stuck()} go on", RECOVERY_SECONDS, interval=0.5)

    def cause(self, fault):
        print(time.strftime("%X"), fault.__name__)
        self.caused[fault.__name__] += 1
        fault()
        time.sleep(self.draw.uniform(0, 8))
        self.region.heal()
        self.wait_for_loads()

    def start_loads(self):
        self.region.heal()
        write_archive()
        for load in LOADS:
            threading.Thread(target=self.drive, args=[load], daemon=True).start()
        self.wait_for_loads()

    def run(self, seconds):
        self.start_loads()
        faults = Faults(self.region, self.draw)
        start = time.monotonic()
        samples = []
        while time.monotonic() < start + seconds / 5:
            self.cause(self.draw.choice(faults.partial + faults.total))
        while time.monotonic() < start + seconds:
            self.cause(self.draw.choice(faults.partial))
            samples.append(self.region.usage(SURVIVOR) | self.region.usage("left") | self.region.usage("mirror"))
            print("   ", samples[-1])
        for fault in faults.total:
            self.cause(fault)
        print(f"Faults: {dict(self.caused)}\nSuccesses: {self.successes}")
        if seconds >= LEAK_CHECK_SECONDS:
            check_for_leaks(samples)


def check_for_leaks(samples):
    middle = len(samples) // 2
    for name in samples[0]:
        earlier = max(sample[name] for sample in samples[:middle])
        later = max(sample[name] for sample in samples[middle:])
        assert later <= 1.25 * earlier + 16, f"The peak of {name} has grown from {earlier} to {later}."


def test_every_load_goes_on_after_every_fault(option, size, tmp_path):
    # The threads of the loads never end, and use relative paths. So the test never leaves this folder.
    os.chdir(tmp_path)
    print(f"The logs are in {tmp_path}.")
    with Region() as region:
        Soak(region, option("seed", 1)).run(60 * size("minutes", short=1, long=5))


def test_every_load_goes_on_while_one_disk_after_the_other_is_lost(option, size, tmp_path):
    """Shows whether a recovery gets slower as the store ages. The figures are printed, because they depend on the machine."""
    os.chdir(tmp_path)
    print(f"The logs are in {tmp_path}.")
    with Region() as region:
        soak = Soak(region, option("seed", 1))
        soak.start_loads()
        faults = Faults(region, soak.draw)
        end = time.monotonic() + 60 * size("minutes", short=1, long=5)
        while time.monotonic() < end:
            soak.cause(faults.lost_disk)
            time.sleep(30)
