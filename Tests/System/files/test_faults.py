"""What programs see when nodes and mounts die, when the files are full, and in the past."""

import errno
import fcntl
import itertools
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.programs import ROOT

pytestmark = pytest.mark.quick


def error_of(function, *arguments):
    with pytest.raises(OSError) as failure:
        function(*arguments)
    return failure.value.errno


def test_no_reader_sees_a_stale_or_torn_write_while_nodes_are_killed(cluster, size):
    """Each mount writes rising numbers to a file of its own, which two readers on each mount read. The sample runs beside them."""
    cluster = cluster("--files-history=64MiB")
    mounts = [cluster.mount(), cluster.mount()]
    is_over = threading.Event()
    sample = [sys.executable, ROOT / "Samples/Checkpoints/checkpoints.py", "--bytes=1500000"]
    saver = cluster.start([*sample, "save", mounts[0]])
    loader = cluster.start([*sample, "load", mounts[1]])
    # For each file, numbers that a finished call has written or read, and the number of the last write that has begun.
    known = [[0], [0]]
    begun = [0, 0]

    def write(own):
        with open(mounts[own] / str(own), "r+b", buffering=0) as file:
            while not is_over.is_set():
                begun[own] += 1
                os.pwrite(file.fileno(), begun[own].to_bytes(8) * 5000, 0)
                known[own].append(begun[own])

    def read(mount, own):
        with open(mount / str(own), "rb", buffering=0) as file:
            while not is_over.wait(0.002):
                least = max(known[own][-5:])
                content = os.pread(file.fileno(), 1 << 20, 0)
                assert content == content[:8] * 5000
                number = int.from_bytes(content[:8])
                assert least <= number <= begun[own]
                known[own].append(number)

    for own in range(2):
        (mounts[0] / str(own)).write_bytes(bytes(40_000))
    with ThreadPoolExecutor(10) as pool:
        work = [pool.submit(write, own) for own in range(2)]
        work += [pool.submit(read, mount, own) for mount, own in itertools.product(mounts * 2, range(2))]
        try:
            for victims in [[0], [1], [0, 1, 2], [2]] * size("rounds", short=1, long=10):
                cluster.store.kill(*victims)
                cluster.store.start_all()
                goal = [number + 5 for number in begun]
                while any(number < least for number, least in zip(begun, goal, strict=True)) and not any(task.done() for task in work):
                    time.sleep(0.05)
                assert "whole" in loader.stdout.readline()
        finally:
            is_over.set()
        for task in work:
            task.result()
    assert (saver.poll(), loader.poll()) == (None, None)


def test_a_mount_that_looks_at_quiet_files_all_the_time_sees_each_change_at_once(cluster, size):
    cluster = cluster()
    reader = cluster.mount()
    writer = cluster.mount()
    (writer / "0").touch()
    for number in range(3 * size("rounds", short=1, long=10)):
        old = str(number)
        new = str(number + 1)
        # The reader gets its leases after a second without changes.
        end = time.monotonic() + 1.7
        while time.monotonic() < end:
            assert (reader / old).exists() and not (reader / new).exists()
        mount = reader if number % 3 == 1 else writer
        (mount / old).rename(mount / new)
        assert (reader / new).exists() and not (reader / old).exists()


def test_at_the_memory_limit_a_write_gives_enospc_and_files_can_be_deleted(cluster, monkeypatch):
    cluster = cluster()
    mount = cluster.mount()
    (mount / "a").write_bytes(b"a")
    # Files are on disk, so keys have to fill the memory.
    call = cluster.store.connect(0)
    for key in range(130):
        call("SET", key, bytes(1 << 20))
    cluster.store.kill(0, 1, 2)
    monkeypatch.setenv("LOCKSTEP_MEMORY_LIMIT_BYTES", "128MiB")
    cluster.store.start_all()
    assert error_of((mount / "b").write_bytes, bytes(400 << 20)) == errno.ENOSPC
    (mount / "a").unlink()


def test_closed_files_survive_the_death_of_all_nodes_and_of_the_mount(cluster):
    cluster = cluster()
    mount = cluster.mount()
    content = os.urandom(3 << 20)
    (mount / "a").write_bytes(content)
    cluster.store.kill(0, 1, 2)
    cluster.processes[mount].end()
    cluster.store.start_all()
    assert (cluster.mount(at=mount) / "a").read_bytes() == content


def test_a_mount_that_has_lost_its_session_loses_its_locks_and_open_files_and_goes_on(cluster):
    cluster = cluster()
    lost = cluster.mount("--session-timeout=2s")
    other = cluster.mount()
    with open(lost / "a", "wb", buffering=0) as holder, open(other / "a", "rb") as waiter:
        fcntl.flock(holder, fcntl.LOCK_EX)
        with cluster.processes[lost].stopped():
            fcntl.flock(waiter, fcntl.LOCK_EX)
        assert error_of(holder.write, b"late") == errno.ESTALE
        (lost / "b").write_bytes(b"new")
        assert (waiter.read(), (other / "b").read_bytes()) == (b"", b"new")


def test_without_a_quorum_a_process_can_be_killed_and_a_request_for_a_lock_outlasts_its_timeout(cluster, monkeypatch):
    cluster = cluster()
    patient = cluster.mount()
    monkeypatch.setenv("LOCKSTEP_CALL_TIMEOUT", "2s")
    impatient = cluster.mount()
    with open(impatient / "a", "w") as file, ThreadPoolExecutor() as pool:
        cluster.store.kill(0, 1, 2)
        locking = pool.submit(fcntl.flock, file, fcntl.LOCK_EX)
        reader = cluster.start(["cat", patient / "a"])
        time.sleep(3)
        try:
            reader.terminate()
            assert reader.wait(15) == -signal.SIGTERM
        finally:
            cluster.store.start_all()
        locking.result()


def test_full_files_give_enospc_and_can_be_deleted(cluster):
    mount = cluster("--files-size=2MiB").mount()
    assert error_of((mount / "a").write_bytes, bytes(3 << 20)) == errno.ENOSPC
    (mount / "a").unlink()
    (mount / "b").write_bytes(bytes(1_900_000))


def test_a_mount_of_the_past_shows_the_whole_tree_of_that_time_and_is_read_only(cluster):
    cluster = cluster()
    mount = cluster.mount()
    (mount / "folder").mkdir()
    (mount / "folder/a").write_text("old")
    time.sleep(0.05)
    then = time.time()
    time.sleep(0.05)
    (mount / "folder/a").write_text("new")
    (mount / "folder").rename(mount / "moved")
    past = cluster.mount(f"--at=@{then}")
    past.stat()
    cluster.processes[past].end()
    cluster.mount(f"--at=@{then}", at=past)
    assert (os.listdir(past), (past / "folder/a").read_text()) == (["folder"], "old")
    assert error_of((past / "b").touch) == errno.EROFS


def test_a_writer_gets_the_space_of_removed_files_although_another_mount_is_paused(cluster):
    cluster = cluster("--files-size=16MiB")
    paused, writer = cluster.mount("--session-timeout=4s"), cluster.mount()
    (paused / "file").touch()
    with cluster.processes[paused].stopped():
        for _ in range(12):
            (writer / "file").write_bytes(bytes(8 << 20))
            (writer / "file").unlink()
