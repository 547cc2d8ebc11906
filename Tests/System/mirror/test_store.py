"""A store and its mirror, as processes on loopback."""

import contextlib
import ctypes
import errno
import functools
import json
import os
import random
import re
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest

from harness import waiting
from harness.ports import free_ports
from harness.processes import Process
from harness.programs import LOCKSTEP
from harness.store import Store

MIB = 1 << 20
# The seconds after which a step counts as stuck.
TIMEOUT_SECONDS = 300
# Constants of Linux that Python lacks.
SYS_PIDFD_GETFD = 438
SO_MAX_PACING_RATE = 47

until = functools.partial(waiting.until, seconds=TIMEOUT_SECONDS, interval=0.1)


def tcp_sockets(process):
    """Yields duplicates of a process's sockets. A proxy cannot shape the link, because a mirror calls the members' own addresses."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(os.pidfd_open(process.pid), "rb", buffering=0) as handle:
        for number in os.listdir(f"/proc/{process.pid}/fd"):
            duplicate = libc.syscall(SYS_PIDFD_GETFD, handle.fileno(), int(number), 0)
            if duplicate < 0:
                if ctypes.get_errno() != errno.EBADF:
                    pytest.fail("The link cannot be shaped: pidfd_getfd is not available.")
            elif Path(f"/proc/self/fd/{duplicate}").is_socket():
                with socket.socket(fileno=duplicate) as found:
                    if found.proto == socket.IPPROTO_TCP:
                        yield found
            else:
                os.close(duplicate)


class Region(Store):
    """A store whose nodes use TCP, with the mirror and the other processes that end with the store."""

    def __init__(self, *options, fence="no-fence"):
        super().__init__(*options)
        ports = free_ports(7)
        self.ports = ports[:3]
        self.member_ports = ports[3:6]
        *self.seeds, self.witness = (f"127.0.0.1:{port}" for port in ports[3:])
        self.fence = f"witness:{self.witness}" if fence == "witness" else fence
        self.common = {"LOCKSTEP_CLUSTER": self.cluster, "LOCKSTEP_SEEDS": ",".join(self.seeds), "LOCKSTEP_SECURITY": "plaintext"}

    def settings(self, node):
        addresses = {"LOCKSTEP_LISTEN": self.seeds[node], "LOCKSTEP_FABRIC": "tcp"}
        timeouts = {"LOCKSTEP_FAILURE_TIMEOUT": "3s", "LOCKSTEP_DISK_TIMEOUT": "60s"}
        return super().settings(node) | self.common | addresses | timeouts | {"LOCKSTEP_MIRROR": self.fence}

    def start_all(self):
        if self.fence.startswith("witness") and "witness" not in self.processes:
            self.spawn("witness", "mirror", "witness", "--listen", self.witness, "--data", self.path("witness"))
        if self.fence == "stop-with-mirror" and "mirror" not in self.processes:
            self.start_mirror()
        super().start_all()

    def log(self, name):
        return self.path(f"{name}.log").read_text()

    def spawn(self, name, *arguments):
        """Starts `lockstep` as `processes[name]`, whose output is `log(name)`."""
        log = self.path(f"{name}.log")
        log.unlink(missing_ok=True)
        self.processes[name] = Process([LOCKSTEP, *arguments], self.common, log)
        return self.processes[name]

    def run(self, *arguments):
        """Returns the output of a command that must succeed."""
        assert self.spawn("command", *arguments).wait(TIMEOUT_SECONDS) == 0, self.log("command")
        return self.log("command")

    def status(self, node=0):
        def read():
            output = subprocess.run([LOCKSTEP, "status", "--json", "--cluster", self.cluster], capture_output=True).stdout
            return [status for status in map(json.loads, output.splitlines()) if status["node"] == f"node-{node}" and "groups" in status]

        return until(read)[0]

    def group(self, name):
        return next(group for group in self.status()["groups"] if group["name"] == name)

    def save(self):
        assert "OK" in [self.connect(node)("SAVE") for node in range(3)]

    def start_mirror(self, name="mirror", seeds=None):
        return self.spawn(name, "mirror", "run", "--from", ",".join(seeds or self.seeds), "--to", self.path(name))

    def wait_for_mirror(self, node=0):
        """Waits until the cut has all updates that were answered before this call."""
        start = time.time()

        def has_caught_up():
            assert self.processes["mirror"].poll() is None, self.log("mirror")
            status = self.status(node)
            return status["time"] - status["mirror"]["lagSeconds"] > start

        until(has_caught_up, interval=0.2)

    def mirror_files(self, pattern="*"):
        """Returns the sizes of the mirror's files, by name."""
        sizes = {}
        for file in self.path("mirror").glob(pattern):
            with contextlib.suppress(FileNotFoundError):
                sizes[file.name] = file.stat().st_size
        return sizes

    def wait_for_snapshot(self, size):
        """Returns the name of a snapshot of the mirror, as soon as that many bytes of it have arrived."""
        return until(lambda: [name for name, found in self.mirror_files("snapshot-*").items() if found >= size])[0]

    def limit_link(self, rate):
        """Limits the bytes a second that the nodes send on each connection that they accept from now on. -1 is no limit."""
        for node in range(3):
            for found in tcp_sockets(self.processes[node]):
                if found.getsockname()[1] == self.member_ports[node] and found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                    found.setsockopt(socket.SOL_SOCKET, SO_MAX_PACING_RATE, rate)

    def break_link(self):
        for found in tcp_sockets(self.processes["mirror"]):
            with contextlib.suppress(OSError):
                found.shutdown(socket.SHUT_RDWR)

    def promotion(self, *options):
        """Returns the arguments for `lockstep mirror promote`."""
        return "mirror", "promote", self.path("mirror"), "--name", "node-0", *options

    def take_over(self):
        """Ends the nodes, and starts them with the state of the promoted mirror."""
        self.kill(0, 1, 2, "mirror")
        for node in range(3):
            shutil.rmtree(self.path(node))
        self.path("mirror").rename(self.path(0))
        for node in (1, 2):
            self.run("log", "prepare", self.path(0), "--name", f"node-{node}", "--to", self.path(node))

        self.start_all()


class Data:
    """Writes keys of all types, and remembers the reply that each read of them must have."""

    def __init__(self):
        self.replies = {}
        self.random = random.Random(1)

    def write_strings(self, client, count, step=1):
        """Writes batches of 500 keys. The keys of a batch share a hash tag, because commands across shards are slow."""
        for batch in range(0, count // 500, step):
            values = {f"{{{batch}}}{key}": self.random.randbytes(8 + key % 64) for key in range(500)}
            assert client("MSET", *(word for pair in values.items() for word in pair)) == "OK"
            self.replies["MGET", *values] = list(values.values())

    def delete_strings(self, client, step):
        for read in [read for read in self.replies if read[0] == "MGET"][::step]:
            assert client("DEL", *read[1:]) == len(self.replies.pop(read))

    def write_value(self, client, key, size):
        value = self.replies["GET", key] = self.random.randbytes(size)
        assert client("SET", key, value) == "OK"

    def write_containers(self, client, name):
        words = sorted(self.random.randbytes(8).hex().encode() for _ in range(5000))
        for (write, *arguments), (read, *options), reply in (
            (("RPUSH", *words), ("LRANGE", 0, -1), words),
            (("SADD", *words), ("SORT_RO", "ALPHA"), words),
            (("HSET", *words), ("HMGET", *words[::2]), words[1::2]),
            (("ZADD", *(part for pair in enumerate(words[::-1]) for part in pair)), ("ZRANGE", 0, -1), words[::-1]),
            (("XADD", "1-1", *words), ("XRANGE", "-", "+"), [[b"1-1", words]]),
            (("SET", 1, "EXAT", 1 << 32), ("EXPIRETIME",), 1 << 32),
        ):
            client(write, f"{name}-{write}", *arguments)
            self.replies[read, f"{name}-{write}", *options] = reply

    def check(self, client, other_keys=0):
        wrong = [read[:2] for read, reply in self.replies.items() if client(*read) != reply]
        assert not wrong
        assert client("DBSIZE") == other_keys + sum(len(read) - 1 if read[0] == "MGET" else 1 for read in self.replies)


class Transfers(threading.Thread):
    """Runs numbered transactions across shards, until the first failure. The number of transactions determines all balances."""

    ACCOUNTS = tuple(f"account-{number}" for number in range(16))
    KEYS = ("transfers", *ACCOUNTS)

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client = client
        self.answered = 0
        assert client("MSET", *(word for key in self.KEYS for word in (key, 0))) == "OK"
        self.start()

    def parties(self, number):
        return random.Random(number).sample(self.ACCOUNTS, 2)

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                number = self.answered + 1
                payer, payee = self.parties(number)
                self.client.send(["MULTI"], ["DECRBY", payer, number], ["INCRBY", payee, number], ["INCR", "transfers"], ["EXEC"])
                if not isinstance([self.client.read() for _ in range(5)][-1], list):
                    return
                self.answered = number
                time.sleep(0.01)

    def check(self, client, at_least):
        count, *balances = map(int, client("MGET", *self.KEYS))
        assert at_least <= count <= self.answered + 1
        expected = dict.fromkeys(self.ACCOUNTS, 0)
        for number in range(1, count + 1):
            payer, payee = self.parties(number)
            expected[payer] -= number
            expected[payee] += number
        assert balances == list(expected.values())


def test_a_planned_promotion_has_all_data_after_a_killed_mirror_and_resizes(size):
    keys = size("keys", short=100_000, long=1_000_000)
    with Region("--exact-shards=4", fence="witness") as region:
        client = region.connect(0)
        data = Data()
        data.write_strings(client, keys)
        data.write_containers(client, "early")
        for mebibytes in (3, 17, 40):
            data.write_value(client, f"early-{mebibytes}", mebibytes * MIB)
        region.save()
        transfers = Transfers(region.connect(1))

        region.limit_link(4 * MIB)
        region.start_mirror()
        region.wait_for_snapshot(2 * MIB)
        region.kill("mirror")
        assert region.spawn("promotion", *region.promotion("--accept-loss")).wait(TIMEOUT_SECONDS) != 0
        assert "no state to promote" in region.log("promotion")
        region.limit_link(-1)
        region.start_mirror()
        region.wait_for_mirror()

        for count in (5, 4):
            resize = region.spawn("resize", "shards", "resize", "store", f"--to={count}")
            data.write_strings(client, keys, step=7 + count)
            data.delete_strings(client, step=100)
            data.write_containers(client, f"late-{count}")
            data.write_value(client, f"late-{count}", 20 * MIB)
            assert resize.wait(TIMEOUT_SECONDS) == 0
        region.wait_for_mirror()
        assert transfers.is_alive()
        region.run(*region.promotion())
        for name in (0, 1, 2, "mirror"):
            region.processes[name].wait(TIMEOUT_SECONDS)

        region.take_over()
        region.run("shards", "verify", "store")
        transfers.check(region.connect(1), at_least=transfers.answered)
        data.check(region.connect(2), other_keys=len(Transfers.KEYS))


@pytest.mark.parametrize(("before", "after"), [(3, 4), (4, 3)])
def test_a_forced_promotion_during_a_resize_has_every_key_and_no_half_of_a_transaction(before, after):
    with Region(f"--exact-shards={before}", fence="witness") as region:
        region.start_mirror()
        data = Data()
        data.write_strings(region.connect(0), 100_000)
        transfers = Transfers(region.connect(1))
        mirrored = until(lambda: transfers.answered)
        region.wait_for_mirror()

        first = region.group("store")["log"]["version"]
        entries = region.group("store/0")["entries"]
        resize = region.spawn("resize", "shards", "resize", "store", f"--to={after}")
        until(lambda: abs(region.group("store/0")["entries"] - entries) > entries // 10)
        region.kill("mirror")
        assert resize.poll() is None
        region.kill("resize")
        report = region.run(*region.promotion("--accept-loss"))
        # The group "store" has the map of the shards, so its version shows that the resize has begun before the cut.
        assert first < int(re.search(r'"store": up to version (\d+)', report)[1])
        for node in range(3):
            region.processes[node].wait(TIMEOUT_SECONDS)

        region.take_over()
        region.run("shards", "resize", "store", f"--to={after}")
        region.run("shards", "verify", "store")
        transfers.check(region.connect(1), at_least=mirrored)
        data.check(region.connect(2), other_keys=len(Transfers.KEYS))


def test_a_planned_promotion_loses_no_update_of_a_node_that_rejoins_meanwhile():
    with Region() as region:
        region.start_mirror()
        region.wait_for_mirror()
        region.kill(2)
        assert region.connect(0)("SET", "a", "early") == "OK"
        promotion = region.spawn("promotion", *region.promotion())
        until(lambda: all("being promoted" in region.log(node) for node in (0, 1)), interval=0.001)
        promotion.send_signal(signal.SIGSTOP)
        region.start(2)
        # The node serves unless the promotion has already ended the other nodes.
        until(lambda: region.log(2).count("accepts Redis clients") == 2 or region.processes[0].poll() is not None)
        is_answered = False
        with contextlib.suppress(OSError):
            is_answered = region.connect(2)("SET", "a", "late") == "OK"
        promotion.send_signal(signal.SIGCONT)
        # The promotion must either take that update, or fail.
        if promotion.wait(TIMEOUT_SECONDS) != 0:
            region.run(*region.promotion())
        region.take_over()
        assert region.connect(1)("GET", "a") in ([b"late"] if is_answered else [b"early", b"late"])


def test_a_second_mirror_cannot_take_a_new_node_from_the_first_mirror():
    with Region(fence="witness") as region:
        region.start_mirror()
        region.wait_for_mirror()
        # A node records its mirror with the first lease, which the status does not show.
        time.sleep(2)
        region.kill("mirror", 2)
        shutil.rmtree(region.path(2))
        region.start_all()

        def has_reached_new_node():
            assert region.start_mirror("second").wait(TIMEOUT_SECONDS) != 0
            assert "A cluster has one mirror" in region.log("second")
            return region.log(2).count("the mirror has connected") > connections

        # Another node may refuse the second mirror before that mirror has reached the new node.
        connections = region.log(2).count("the mirror has connected")
        until(has_reached_new_node)
        region.start_mirror()
        region.wait_for_mirror(node=2)


def test_a_planned_promotion_has_the_added_shards_of_nodes_that_have_restarted_without_a_lease():
    with Region(fence="witness") as region:
        region.start_mirror()
        region.run("shards", "resize", "store", "--to=4")
        region.wait_for_mirror()
        region.kill("mirror")
        assert region.connect(0)("MSET", *range(80)) == "OK"
        region.kill("witness", 0, 1, 2)
        for node in range(3):
            region.start(node)
        until(lambda: "store/3" in [group["name"] for group in region.status()["groups"]])
        region.run(*region.promotion())
        del region.processes["witness"]
        region.take_over()
        assert region.connect(1)("DBSIZE") == 40


@pytest.mark.parametrize("has_deleted_namesake", [False, True])
def test_a_planned_promotion_is_refused_while_the_mirror_lacks_a_group_that_no_node_hosts(has_deleted_namesake):
    def produce():
        port = until(lambda: re.search(r"Kafka clients at (\S+)", region.log(0)))[1]
        subprocess.run(["kcat", "-b", port, "-t", "topic", "-P"], input=b"record", check=True, timeout=TIMEOUT_SECONDS)

    def restart(*options):
        region.kill(0, 1, 2)
        region.path("0.log").unlink()
        region.options = list(options)
        region.start_all()

    def run_mirror():
        region.start_mirror()
        region.wait_for_mirror()

    with Region("--kafka-port=0") as region:
        if has_deleted_namesake:
            for _ in range(20):
                produce()
            run_mirror()
            region.kill("mirror")
            for group in ["coordinator", "partitions", "partitions/0"]:
                region.run("group", "delete", f"streams.{group}")
            restart("--kafka-port=0")
        produce()
        restart()
        if not has_deleted_namesake:
            run_mirror()
        assert region.spawn("promotion", *region.promotion()).wait(TIMEOUT_SECONDS) != 0
        assert 'it lacks updates of "streams.' in region.log("promotion")
        assert region.connect(0)("SET", "a", 1) == "OK"
        if has_deleted_namesake:
            region.start_mirror()
        region.wait_for_mirror()
        region.kill(*range(3))
        forced = region.run(*region.promotion(), "--accept-loss")
        assert 'lacks answered updates of "streams.' in forced and "every update that" not in forced


def test_a_mirror_restarts_and_is_promoted_after_its_only_seed_has_left():
    with Region() as region:
        region.start_mirror(seeds=region.seeds[2:])
        region.wait_for_mirror()
        region.kill("mirror", 2)
        assert region.connect(0)("SET", "a", 1) == "OK"
        region.start_mirror(seeds=region.seeds[2:])
        region.wait_for_mirror()
        region.run(*region.promotion())
        region.take_over()
        assert region.connect(1)("GET", "a") == b"1"


def test_the_nodes_keep_their_leases_and_know_the_lag_while_updates_fill_a_slow_link():
    with Region(fence="stop-with-mirror") as region:
        region.wait_for_mirror()
        region.limit_link(MIB // 4)
        region.break_link()
        region.wait_for_mirror()
        earlier = [len(region.log(node)) for node in range(3)]
        Data().write_value(region.connect(0), "large", 16 * MIB)
        # A lease that waited for the value would have ended twice by then.
        until(lambda: region.status()["mirror"]["lagSeconds"] > 10, interval=1)
        for node in range(3):
            assert region.connect(node)("INCR", "a") == node + 1
            assert "no lease" not in region.log(node)[earlier[node] :]
        assert max(region.status(node)["mirror"]["lagBytes"] for node in range(3)) > 8 * MIB
        region.kill(0, 1, 2, "mirror")
        for node in range(3):
            region.start(node)
        assert until(lambda: region.status().get("mirror"))["lagSeconds"] > 10


def test_a_snapshot_resumes_after_the_link_has_broken():
    with Region() as region:
        client = region.connect(0)
        data = Data()
        for key in range(96):
            data.write_value(client, key, MIB // 4)
        region.save()
        region.limit_link(3 * MIB)
        region.start_mirror()
        name = region.wait_for_snapshot(4 * MIB)
        # Each member in turn is the last to answer.
        for node, size in enumerate((10, 16, 24)):
            with region.processes[node].stopped():
                region.break_link()
                time.sleep(0.6)
            assert region.wait_for_snapshot(size * MIB) == name
        region.wait_for_mirror()
        region.run(*region.promotion())
        region.take_over()
        data.check(region.connect(1))


def test_a_mirror_frees_its_log_while_a_shard_without_replicas_holds_the_cut_back():
    with Region("--exact-shards=3", "--replicas=1") as region:
        region.start_mirror()
        data = Data()
        for key in range(16):
            data.write_value(region.connect(0), key, 100)
        region.wait_for_mirror()
        region.kill(2)
        until(lambda: "No member that can be reached runs" in (region.status()["mirror"].get("obstacle") or ""))

        # Only the shards that still run answer at once.
        clients = [region.connect(0) for _ in range(16)]
        for key, client in enumerate(clients):
            client.send(["EXISTS", key])
        sockets = [client.socket for client in clients]
        key = sockets.index(select.select(sockets, [], [], TIMEOUT_SECONDS)[0][0])
        assert clients[key].read() == 1
        for _ in range(400):
            assert clients[key]("SET", key, os.urandom(MIB)) == "OK"
            time.sleep(0.02)
        until(lambda: sum(region.mirror_files().values()) < 300 * MIB)

        region.kill(0, 1)
        region.run(*region.promotion("--accept-loss"))
        region.take_over()
        data.check(region.connect(1))


def test_the_lag_of_an_absent_mirror_survives_a_restart_of_all_nodes():
    with Region() as region:
        region.start_mirror()
        region.wait_for_mirror()
        # A node records its mirror with the first lease, which the status does not show.
        time.sleep(2)
        region.kill("mirror")
        until(lambda: all("the connection with the mirror has ended" in region.log(node) for node in range(3)))
        until(lambda: region.status()["mirror"]["lagSeconds"] > 3)
        region.kill(0, 1, 2)
        restarted_at = time.monotonic()
        region.start_all()
        for node in range(3):
            since_restart = time.monotonic() - restarted_at
            assert region.status(node)["mirror"]["lagSeconds"] > since_restart
        region.start_mirror()
        region.wait_for_mirror()


def test_a_backup_from_before_a_promotion_serves_only_with_the_number_of_promotions():
    with Region(fence="witness") as region:
        region.start_mirror()
        assert region.connect(0)("SET", "a", "early") == "OK"
        region.wait_for_mirror()
        region.run("log", "backup", region.path(0), "--to", region.path("backup"))
        assert region.connect(0)("SET", "a", "late") == "OK"
        region.run(*region.promotion())
        region.kill("mirror")

        region.restore("backup")
        region.path("0.log").unlink()
        for node in range(3):
            region.start(node)
        assert region.processes[0].wait(TIMEOUT_SECONDS) != 0
        assert "promotions=1" in region.log(0)

        region.restore("backup", "--promotions=1")
        region.start_all()
        assert region.connect(1)("GET", "a") == b"early"


def test_the_long_log_of_a_large_shard_does_not_keep_the_log_of_a_busy_shard():
    """The two hash tags are in different shards. The large shard gets a third of the writes, and never needs a new snapshot."""
    data = Data()
    with Region("--exact-shards", "2") as region:
        client = region.connect(0)
        for key in range(100):
            data.write_value(client, f"{{a}}{key}", MIB)
        region.save()
        region.start_mirror()
        region.wait_for_mirror()
        for _ in range(9):
            for key in ["{a}0", "{b}0", "{b}1"] * 10:
                data.write_value(client, key, MIB)
            region.wait_for_mirror()
            region.save()
        until(lambda: sum(region.mirror_files("archive-*").values()) > 70 * MIB, "the mirror has compacted its log")
        assert sum(region.mirror_files("segment-*").values()) < 135 * MIB
        region.run(*region.promotion())
        region.take_over()
        data.check(region.connect(1))
