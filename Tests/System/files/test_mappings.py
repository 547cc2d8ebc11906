"""Files that the kernel caches, such as the weights of a model."""

import errno
import fcntl
import mmap
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.waiting import repeating, until


def mapped(path):
    with open(path, "rb") as file:
        return mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)


def test_a_new_mapping_sees_each_change_even_with_the_same_size_and_time(folders):
    ours, theirs = (folder / "a.npy" for folder in folders)
    for number in range(1000, 1100):
        theirs.write_bytes(b"%d" % number)
        os.utime(theirs, (1, 1))
        with mapped(ours) as mapping:
            assert mapping[:] == b"%d" % number


def test_a_mapped_file_keeps_its_bytes_when_it_is_saved_again_or_replaced(folders):
    ours, theirs = (folder / "a.npy" for folder in folders)
    theirs.write_bytes(b"old")
    theirs.chmod(0o640)
    with mapped(ours) as first:
        theirs.write_bytes(b"second")
        assert theirs.stat().st_mode & 0o777 == 0o640
        with mapped(ours) as second:
            (folders[1] / "draft").write_bytes(b"new")
            (folders[1] / "draft").rename(theirs)
            # Without readers, the former versions would be gone by now.
            time.sleep(4)
            assert (first[:], second[:], ours.read_bytes()) == (b"old", b"second", b"new")


def test_a_truncating_open_of_a_descriptor_empties_that_file_and_succeeds(folders):
    (folders[0] / "a.npy").write_bytes(b"old")
    with open(folders[0] / "a.npy", "rb") as reader, open(f"/proc/self/fd/{reader.fileno()}", "wb") as writer:
        writer.write(b"new")
    assert [(folder / "a.npy").read_bytes() for folder in folders] == [b"new", b"new"]


def test_the_previous_version_of_a_file_that_was_saved_again_cannot_be_locked(folders):
    (folders[0] / "a.npy").write_bytes(b"old")
    with open(folders[0] / "a.npy", "rb") as reader, open(folders[1] / "a.npy", "wb") as writer:
        fcntl.flock(writer, fcntl.LOCK_EX)
        with pytest.raises(OSError) as refusal:
            fcntl.flock(reader, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert refusal.value.errno == errno.ESTALE


def test_a_change_in_place_reaches_a_cached_read_at_once_and_a_mapping_soon(folders):
    ours, theirs = (folder / "a.npy" for folder in folders)
    theirs.write_bytes(b"old")
    with mapped(ours) as mapping, open(ours, "rb") as reader, open(theirs, "r+b") as writer:
        assert mapping[:] == b"old"
        os.pwrite(writer.fileno(), b"new", 0)
        assert os.pread(reader.fileno(), 9, 0) == b"new"
        os.pwrite(writer.fileno(), b"end", 0)
        until(lambda: mapping[:] == b"end", "the mapping has the new bytes")


def test_a_model_file_with_a_second_name_is_emptied_under_both_names(folders):
    (folders[0] / "a.npy").write_bytes(b"old")
    os.link(folders[0] / "a.npy", folders[0] / "b.npy")
    (folders[0] / "a.npy").write_bytes(b"new")
    assert (folders[1] / "b.npy").read_bytes() == b"new"


def test_a_reader_that_comes_after_a_writer_caches_nothing_and_does_not_disturb_that_writer(folders):
    ours, theirs = (folder / "a.npy" for folder in folders)
    with open(theirs, "wb") as writer, open(ours, "rb") as reader:
        for contents in [b"old", b"longer"]:
            os.pwrite(writer.fileno(), contents, 0)
            assert os.pread(reader.fileno(), 9, 0) == contents
        with pytest.raises(OSError, match="No such device"):
            mapped(ours)
        writer.close()
        assert mapped(ours)[:] == b"longer"


def test_a_lookup_of_a_second_name_does_not_keep_a_file_from_being_mapped(folders):
    (folders[0] / "a.npy").write_bytes(b"a")
    os.link(folders[0] / "a.npy", folders[0] / "a.bak")
    with repeating((folders[0] / "a.bak").stat, pause=0):
        assert {mapped(folders[0] / "a.npy")[:] for _ in range(50)} == {b"a"}


def test_a_reader_whose_lock_was_released_outlives_a_lost_session(cluster):
    cluster = cluster()
    lost, other = cluster.mount("--session-timeout", "1s"), cluster.mount()
    (lost / "a.npy").write_bytes(b"a")
    with open(lost / "a.npy", "rb") as reader, open(lost / "lock", "w") as holder:
        fcntl.flock(reader, fcntl.LOCK_SH)
        fcntl.flock(reader, fcntl.LOCK_UN)
        fcntl.flock(holder, fcntl.LOCK_EX)
        with cluster.processes[lost].stopped(), open(other / "lock") as waiter:
            fcntl.flock(waiter, fcntl.LOCK_EX)
        assert reader.read() == b"a"


def test_a_shared_mapping_for_writing_is_refused(folders):
    (folders[0] / "a.npy").write_bytes(b"a")
    with open(folders[0] / "a.npy", "r+b") as file, pytest.raises(OSError) as refusal:
        mmap.mmap(file.fileno(), 0)
    assert refusal.value.errno == errno.ENODEV


def test_an_unchanged_file_keeps_its_pages_also_after_it_was_replaced(cluster):
    cluster = cluster()
    folder = cluster.mount("--cache", "weights-*")
    (folder / "weights-1").write_bytes(b"w" * 100_000)
    # The pages of a file that has just changed are not kept.
    time.sleep(1.1)
    (folder / "weights-1").read_bytes()
    with open(folder / "weights-1", "rb") as file, mapped(folder / "weights-1") as mapping:
        (folder / "weights-1").unlink()
        os.pread(file.fileno(), 1, 99_999)
        with cluster.processes[folder].stopped():
            assert mapping[:] == b"w" * 100_000


def test_a_file_is_no_longer_cached_under_another_name(folders):
    (folders[0] / "a.arrow").write_bytes(b"a")
    (folders[0] / "a.arrow").rename(folders[0] / "a.log")
    with open(folders[0] / "a.log", "rb") as reader:
        (folders[1] / "a.log").write_bytes(b"longer")
        assert reader.read() == b"longer"


def test_a_read_of_a_cached_file_outlasts_an_outage(cluster, monkeypatch):
    cluster = cluster()
    monkeypatch.setenv("LOCKSTEP_CALL_TIMEOUT", "1s")
    folder = cluster.mount()
    (folder / "a.gguf").write_bytes(b"w")
    with mapped(folder / "a.gguf") as mapping, open(cluster.store.path("copy"), "wb") as copy, ThreadPoolExecutor() as pool:
        cluster.store.kill(0, 1, 2)
        # Inside a system call, a page that cannot be read gives EFAULT instead of SIGBUS.
        copying = pool.submit(os.write, copy.fileno(), mapping)
        time.sleep(6)
        cluster.store.start_all()
        assert copying.result() == 1


def test_a_reader_outlives_a_lost_session_unless_it_had_a_lock(cluster):
    cluster = cluster()
    lost, other = cluster.mount("--session-timeout", "1s"), cluster.mount()
    for name in ["a.safetensors", "locked", "changed"]:
        (lost / name).write_bytes(b"old")
    with mapped(lost / "a.safetensors") as mapping, open(lost / "locked", "rb") as locked, open(lost / "changed", "rb") as changed:
        fcntl.flock(locked, fcntl.LOCK_EX)
        with cluster.processes[lost].stopped(), open(other / "locked") as waiter:
            fcntl.flock(waiter, fcntl.LOCK_EX)
        (other / "changed").write_bytes(b"new")
        assert changed.read() == b"new"
        (other / "a.safetensors").write_bytes(b"new")
        time.sleep(4)
        assert mapping[:] == b"old"
        with pytest.raises(OSError) as refusal:
            locked.read()
        assert refusal.value.errno == errno.ESTALE


def test_a_removed_file_waits_for_a_reader_whose_mount_is_paused(cluster):
    cluster = cluster()
    paused, other = cluster.mount("--session-timeout", "60s"), cluster.mount()
    (other / "a").write_bytes(b"old")
    with open(paused / "a", "rb") as reader:
        with cluster.processes[paused].stopped():
            (other / "a").unlink()
            time.sleep(4)
        time.sleep(2)
        assert reader.read() == b"old"
