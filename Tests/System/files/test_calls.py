"""What programs see through two mounts of a healthy store."""

import errno
import fcntl
import mmap
import os
import signal
import sqlite3
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.programs import LOCKSTEP
from harness.waiting import until

pytestmark = pytest.mark.quick


def race(function, arguments):
    with ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(function, arguments))


def test_an_open_file_shows_each_change_of_another_mount_at_once(folders):
    (folders[0] / "a").write_bytes(b"first")
    with open(folders[0] / "a", "r+b", buffering=0) as writer, open(folders[1] / "a", "rb", buffering=0) as reader:
        for text in [b"second", b"x", b"y" * 100_000]:
            writer.truncate(0)
            os.pwrite(writer.fileno(), text, 0)
            assert (os.pread(reader.fileno(), 1 << 20, 0), os.fstat(reader.fileno()).st_size) == (text, len(text))
        (folders[0] / "a").unlink()
        assert (os.listdir(folders[1]), os.fstat(reader.fileno()).st_nlink, reader.read(1)) == ([], 0, b"y")


def test_exactly_one_mount_wins_each_exclusive_create(folders):
    def create(folder):
        won = []
        for number in range(50):
            try:
                (folder / str(number)).touch(exist_ok=False)
                won.append(number)
            except FileExistsError:
                pass
        return won

    assert sorted(number for won in race(create, folders * 2) for number in won) == list(range(50))


def test_appends_of_two_mounts_do_not_overwrite_each_other(folders):
    def append(number):
        with open(folders[number % 2] / "log", "ab", buffering=0) as log:
            for line in range(50):
                log.write(b"%d %d\n" % (number, line))

    race(append, range(4))
    lines = (folders[0] / "log").read_text().splitlines()
    assert sorted(lines, key=lambda line: line[0]) == [f"{number} {line}" for number in range(4) for line in range(50)]


def test_a_listing_has_each_lasting_name_once_while_others_come_and_go(folders):
    names = {f"{number:0200}" for number in range(300)}
    for name in names:
        (folders[0] / name).touch()
    seen = []
    for entry in os.scandir(folders[1]):
        seen.append(entry.name)
        (folders[0] / entry.name).rename(folders[0] / f"moved-{entry.name}")
    assert sorted(seen) == sorted(names)


@pytest.mark.parametrize("lock", [fcntl.flock, fcntl.lockf])
def test_a_lock_excludes_the_other_mount_until_its_file_is_closed(folders, lock):
    with open(folders[0] / "a", "w") as holder, open(folders[1] / "a", "w") as waiter, ThreadPoolExecutor() as pool:
        lock(holder, fcntl.LOCK_EX)
        with pytest.raises(BlockingIOError):
            lock(waiter, fcntl.LOCK_EX | fcntl.LOCK_NB)
        waiting = pool.submit(lock, waiter, fcntl.LOCK_EX)
        time.sleep(0.1)
        assert not waiting.done()
        holder.close()
        waiting.result()


def test_a_signal_ends_the_wait_for_a_lock(folders):
    source = "import fcntl, sys; file = open(sys.argv[1]); print(flush=True); fcntl.flock(file, fcntl.LOCK_EX)"
    with open(folders[0] / "a", "w") as holder:
        fcntl.flock(holder, fcntl.LOCK_EX)
        with subprocess.Popen([sys.executable, "-c", source, folders[1] / "a"], stdout=subprocess.PIPE) as waiter:
            waiter.stdout.readline()
            time.sleep(0.1)
            waiter.terminate()
    assert waiter.returncode == -signal.SIGTERM


def test_sqlite_keeps_every_commit_of_two_mounts(folders):
    def commit(folder):
        database = sqlite3.connect(folder / "db", timeout=100, isolation_level=None)
        database.execute("create table if not exists t (n)")
        for _ in range(20):
            database.executescript("begin immediate; insert into t select count(*) from t; commit")
        database.close()

    race(commit, folders)
    database = sqlite3.connect(folders[0] / "db")
    assert database.execute("select n from t").fetchall() == [(number,) for number in range(40)]
    assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
    database.close()


def test_a_shared_mapping_is_refused_and_a_private_one_shows_the_present_bytes(folders):
    for text in [b"first", b"other"]:
        (folders[0] / "a").write_bytes(text)
        with open(folders[1] / "a", "r+b") as file:
            for access in [mmap.ACCESS_WRITE, mmap.ACCESS_READ]:
                with pytest.raises(OSError) as refusal:
                    mmap.mmap(file.fileno(), 0, access=access)
                assert refusal.value.errno == errno.ENODEV
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as private:
                assert private[:] == text


def test_sendfile_after_an_open_sends_the_present_bytes(folders, tmp_path):
    for text in [b"first", b"other", b"a longer text"]:
        (folders[0] / "a").write_bytes(text)
        with open(folders[1] / "a", "rb") as source, open(tmp_path / "copy", "wb") as copy:
            os.sendfile(copy.fileno(), source.fileno(), 0, 100)
        assert (tmp_path / "copy").read_bytes() == text


def test_sendfile_sends_a_change_of_another_mount_at_once_after_fstat_and_soon_without(folders, tmp_path):
    (folders[0] / "a").write_bytes(b"first")
    with open(folders[1] / "a", "rb") as source, open(folders[0] / "a", "r+b", buffering=0) as writer:

        def sent():
            with open(tmp_path / "copy", "wb") as copy:
                os.sendfile(copy.fileno(), source.fileno(), 0, 100)
            return (tmp_path / "copy").read_bytes()

        for text in [b"first", b"other", b"a longer text"]:
            os.pwrite(writer.fileno(), text, 0)
            os.fstat(source.fileno())
            assert sent() == text
        os.pwrite(writer.fileno(), b"A", 0)
        until(lambda: sent() == b"A longer text", "sendfile sends the new bytes")


def test_copy_file_range_copies_what_another_mount_has_written_since_the_open(folders):
    size = 3_000_000
    (folders[0] / "a").write_bytes(bytes(size))
    with open(folders[1] / "a", "rb") as source, open(folders[0] / "a", "r+b", buffering=0) as writer:
        for text in [b"1" * size, b"2" * size]:
            os.pwrite(writer.fileno(), text, 0)
            with open(folders[1] / "copy", "wb") as copy:
                offset = 0
                while count := os.copy_file_range(source.fileno(), copy.fileno(), size, offset):
                    offset += count
            assert (folders[0] / "copy").read_bytes() == text


def test_a_seek_finds_the_data_and_the_holes_of_a_sparse_file(folders):
    block = 32 << 10
    with open(folders[0] / "a", "wb", buffering=0) as writer, open(folders[1] / "a", "rb", buffering=0) as reader:
        os.pwrite(writer.fileno(), b"x" * 2 * block, 10 * block)
        os.pwrite(writer.fileno(), b"y", 1 << 40)
        assert [reader.seek(offset, os.SEEK_DATA) for offset in [0, 11 * block + 1, 12 * block]] == [10 * block, 11 * block + 1, 1 << 40]
        assert [reader.seek(offset, os.SEEK_HOLE) for offset in [5, 10 * block + 1, 1 << 40]] == [5, 12 * block, (1 << 40) + 1]
        writer.truncate(1 << 41)
        for offset, whence in [((1 << 40) + block, os.SEEK_DATA), (1 << 41, os.SEEK_HOLE)]:
            with pytest.raises(OSError) as refusal:
                reader.seek(offset, whence)
            assert refusal.value.errno == errno.ENXIO


def test_an_append_that_the_kernel_does_not_announce_goes_to_the_size_of_the_last_stat(folders):
    """The kernel hides RWF_APPEND from the mount, so only the second write is sure to append."""
    with open(folders[0] / "a", "wb", buffering=0) as file:
        (folders[1] / "a").write_bytes(b"1234")
        os.pwritev(file.fileno(), [b"x"], 0, os.RWF_APPEND)
        os.fstat(file.fileno())
        os.pwritev(file.fileno(), [b"y"], 0, os.RWF_APPEND)
    assert (folders[1] / "a").read_bytes() in [b"x234y", b"1234xy"]


def test_only_a_file_with_the_permission_can_be_executed(folders):
    (folders[0] / "program").write_text("#!/bin/sh\nexit 3\n")
    assert not os.access(folders[1] / "program", os.X_OK)
    (folders[0] / "program").chmod(0o755)
    assert os.access(folders[1] / "program", os.X_OK)
    assert subprocess.call(folders[1] / "program") == 3


@pytest.mark.root
def test_another_user_needs_the_permission(cluster):
    cluster = cluster()
    private = cluster.mount()
    shared = cluster.mount("--allow-other")
    os.chmod(cluster.store.folder, 0o755)
    (private / "a").touch()
    for mount, mode, may_read in [(private, 0o644, False), (shared, 0o644, True), (shared, 0o600, False)]:
        (private / "a").chmod(mode)
        assert (subprocess.call(["cat", mount / "a"], user=65534, group=65534, extra_groups=[]) == 0) == may_read


@pytest.mark.root
def test_a_change_by_another_user_clears_the_set_user_id_bit(cluster):
    cluster = cluster()
    program = cluster.mount("--allow-other") / "program"
    os.chmod(cluster.store.folder, 0o755)
    program.touch()
    for change in ["echo >>", ": >"]:
        program.chmod(0o6777)
        subprocess.run(f"{change} {program}", shell=True, check=True, user=65534, group=65534, extra_groups=[])
        assert program.stat().st_mode & 0o7777 == 0o777


def test_a_directory_is_not_mounted_twice(mounts):
    cluster = mounts[0].parent.name
    second = subprocess.run([LOCKSTEP, "mount", mounts[0], "--cluster", cluster], capture_output=True, text=True, timeout=60)
    assert "is mounted already" in second.stdout + second.stderr
