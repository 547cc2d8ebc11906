"""Counts the bytes that a release build allocates. The optimizer can add copies that a debug build does not make."""

import sys
from pathlib import Path

import pytest

from harness.processes import run
from harness.store import Store


class CountingStore(Store):
    def __init__(self, *options):
        super().__init__(*options)
        run("cc -O1 -shared -fPIC -o", self.path("count.so"), Path(__file__).with_name("count_allocations.c"))
        self.path("count").write_bytes(bytes(8))

    def settings(self, node):
        return super().settings(node) | {"LD_PRELOAD": str(self.path("count.so")), "ALLOCATION_COUNT": str(self.path("count"))}

    def allocated_bytes(self):
        return int.from_bytes(self.path("count").read_bytes(), sys.byteorder)


@pytest.mark.parametrize("key", ["{}", "{{a}}{}"], ids=["many slots", "one full slot"])
def test_the_cost_of_a_transaction_of_several_shards_grows_with_its_length_and_no_faster(key):
    with CountingStore("--exact-shards=4") as store:
        client = store.connect(0)

        def bytes_for_each_command(count):
            commands = [["MULTI"], ["SET", "b", 1], *(["SET", key.format(number), 1] for number in range(count)), ["EXEC"]]
            before = store.allocated_bytes()
            client.send(*commands)
            assert [client.read() for _ in commands][-1] == ["OK"] * (count + 1)
            # This command waits until all shards have run their parts.
            assert client("DBSIZE") == count + 1
            return (store.allocated_bytes() - before) / count

        _warm_up, short, long = map(bytes_for_each_command, [1000, 1000, 8000])
        assert 0 < long < 2 * short
