"""Causes one fault after the other under all loads. After each fault, every load must go on without an operator.

Faults that end all nodes come only in the first fifth of the time, and at the end. In between, the first node and the mounts keep
running, so that their memory, descriptors and disk show any leak. The logs are kept if the soak fails.
"""

import argparse
import collections
import glob
import os
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback

from loads import LOADS
from region import NODES, Region, identity, run, until

SURVIVOR, *MORTALS = NODES


class Faults:
    """Each public method causes a fault, which `Region.heal` ends."""

    def __init__(self, region, draw):
        self.region, self.draw = region, draw
        self.total = [self.kill_all, self.rolling_restart, self.promotion]
        self.partial = [
            self.kill, self.leave, self.freeze, self.partition, self.one_way_cut, self.network_outage, self.lost_disk, self.full_disk,
            self.wrong_clock, self.resize, self.lost_fence, region.kill_workers,
        ]

    def _cut(self, pairs):
        run(*(f"ip -n {one} route add blackhole {NODES[other]}" for one, other in pairs if one != other))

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
        process.send_signal(signal.SIGSTOP)
        time.sleep(self.draw.uniform(0.5, 15))
        process.send_signal(signal.SIGCONT)

    def partition(self):
        side = self.draw.sample(list(NODES), self.draw.randint(1, 2))
        self._cut((one, other) for one in NODES for other in NODES if (one in side) != (other in side))

    def one_way_cut(self):
        self._cut([self.draw.sample(list(NODES), 2)])

    def network_outage(self):
        self._cut((one, other) for one in NODES for other in NODES)

    def lost_disk(self):
        self.region.end(node := self.draw.choice(MORTALS))
        shutil.rmtree(f"{node}/data")

    def full_disk(self):
        node = self.draw.choice(MORTALS)
        with open(f"{node}/filler", "wb", buffering=0) as filler:
            filler.write(bytes(shutil.disk_usage(node).total))
        time.sleep(10)
        self.region.end(node)
        os.remove(filler.name)

    def wrong_clock(self):
        self.region.end(node := self.draw.choice(MORTALS))
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        self.region.start(node, LD_PRELOAD=library, FAKETIME=self.draw.choice(["+20", "-20"]), FAKETIME_DONT_FAKE_MONOTONIC="1")
        time.sleep(10)
        self.region.end(node)

    def resize(self):
        run(f"lockstep shards resize store --to {self.draw.randint(2, 5)}")

    def lost_fence(self):
        self.region.end(*self.draw.sample(["mirror", "witness"], self.draw.randint(1, 2)))

    def promotion(self):
        """Replaces the data of all nodes by that of the mirror. The loads would notice any loss."""
        run(f"lockstep mirror promote mirror/data --name {SURVIVOR}", **identity("mirror"))
        self.region.end(*NODES, "mirror")
        run(*(f"rm -r {node}/data" for node in NODES), f"mv mirror/data {SURVIVOR}/data")
        run(*(f"lockstep log prepare {SURVIVOR}/data --name {node} --to {node}/data" for node in MORTALS))


class Soak:
    def __init__(self, seed):
        self.region, self.draw = Region(), random.Random(seed)
        self.successes, self.caused, self.errors = {load.__name__: 0 for load in LOADS}, collections.Counter(), []

    def drive(self, load):
        try:
            for _ in load():
                self.successes[load.__name__] += 1
                time.sleep(0.1)
        except Exception:
            self.errors.append(traceback.format_exc())

    def wait_for_loads(self):
        before = dict(self.successes)
        until(lambda: not self.errors and [name for name, count in before.items() if self.successes[name] < count + 5])
        assert not self.errors, self.errors[0]

    def cause(self, fault):
        print(time.strftime("%X"), fault.__name__)
        self.caused[fault.__name__] += 1
        fault()
        time.sleep(self.draw.uniform(0, 8))
        self.region.heal()
        self.wait_for_loads()

    def run(self, seconds):
        self.region.heal()
        for load in LOADS:
            threading.Thread(target=self.drive, args=[load], daemon=True).start()
        self.wait_for_loads()
        faults, start, samples = Faults(self.region, self.draw), time.monotonic(), []
        while time.monotonic() < start + seconds / 5:
            self.cause(self.draw.choice(faults.partial + faults.total))
        while time.monotonic() < start + seconds:
            self.cause(self.draw.choice(faults.partial))
            samples.append(self.region.usage(SURVIVOR) | self.region.usage("left") | self.region.usage("mirror"))
            print("   ", samples[-1])
        for fault in faults.total:
            self.cause(fault)
        print(f"Faults: {dict(self.caused)}\nSuccesses: {self.successes}")
        # In a short soak, the logs have not yet reached the size at which snapshots replace them.
        for name in samples[0] if seconds >= 1800 else []:
            earlier, later = (max(sample[name] for sample in half) for half in (samples[: len(samples) // 2], samples[len(samples) // 2 :]))
            assert later <= 1.25 * earlier + 16, f"The peak of {name} has grown from {earlier} to {later}."


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", type=int, default=1)
    options, folder = parser.parse_args(), tempfile.mkdtemp(prefix="lockstep-soak-")
    os.chdir(folder)
    soak = Soak(options.seed)
    try:
        soak.run(60 * options.minutes)
    except BaseException:
        print(f"{traceback.format_exc()}The logs are in {folder}.", file=sys.stderr)
        return 1
    finally:
        soak.region.end(*soak.region.processes)
    run(f"umount --lazy left right mirror {' '.join(NODES)}")
    shutil.rmtree(folder, ignore_errors=True)
    return 0


if __name__ == "__main__":
    # The threads of the loads never end.
    os._exit(main())
