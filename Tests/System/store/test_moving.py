"""The steps of docs/store/moving-from-redis.md, with real servers of Redis and Valkey."""

import itertools
import random
import re
import subprocess
import sys
import time
from pathlib import Path

import celery
import pytest

from harness.ports import free_ports
from harness.processes import run, run_lockstep
from harness.programs import LOCKSTEP
from harness.store import NODES, Store
from harness.waiting import repeating, until
from store.random_commands import Generator
from store.squares import SENTINEL_OPTIONS

FAR = 4_000_000_000_000
LIBRARY = "#!lua name=shop\nredis.register_function('seven', function() return 7 end)"
STORES = pytest.mark.parametrize("options", [[], ["--exact-shards=4"], ["--on-disk"]], ids=str)


def fill(call):
    """Writes each type in each of its encodings."""
    edges = [0, 127, 128, -1, 4095, -4096, 40_000, -(1 << 23), 1 << 31, -(1 << 63), "", "007", "x" * 63]
    groups = [edges, edges[:10], [1, 2], ["x" * size for size in (64, 4096, 70_000)], range(20_000)]
    for database, elements in enumerate(groups):
        call("SELECT", database)
        pairs = [word for number, element in enumerate(elements) for word in (number / 3, element)]
        commands = [
            ("RPUSH", "list", *elements),
            ("SADD", "set", *elements),
            ("HSET", "hash", *pairs),
            ("ZADD", "zset", *pairs, "-inf", "low"),
        ]
        commands += [
            ("MSET", *pairs[:40]),
            ("PEXPIREAT", "list", FAR),
            ("PFADD", "log", *elements),
            ("XGROUP", "CREATE", "empty", "g", "$", "MKSTREAM"),
        ]
        commands += [
            ("XADD", "stream", f"{1 + number // 3}-{number % 3}", f"f{number % 50 // 49}", element)
            for number, element in enumerate(elements)
        ]
        commands += [
            line.split() for line in ["XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 3 STREAMS stream >", "XDEL stream 1-1"]
        ]
        call.send(*commands)
        assert not any(str(call.read()).startswith("ERR") for _ in commands)
    call("SELECT", 0)
    call("FUNCTION", "LOAD", LIBRARY)


def contents(call):
    """Reads all keys with ordinary commands."""

    def value(key):
        match call("TYPE", key):
            case "string":
                return call("PFCOUNT" if key.startswith(b"log") else "GET", key)
            case "list":
                return call("LRANGE", key, 0, -1)
            case "set":
                return set(call("SMEMBERS", key))
            case "zset":
                words = call("ZRANGE", key, 0, -1, "WITHSCORES")
                return words[::2], list(map(float, words[1::2]))
            case "hash":
                words = call("HGETALL", key)
                deadlines = call("HPEXPIRETIME", key, "FIELDS", len(words) // 2, *words[::2])
                return set(zip(words[::2], words[1::2], deadlines if isinstance(deadlines, list) else itertools.repeat(-1), strict=False))
        return call("XRANGE", key, "-", "+"), [call("XPENDING", key, group[1]) for group in call("XINFO", "GROUPS", key)]

    found = {}
    for database in reversed(range(5)):
        call("SELECT", database)
        found |= {(database, key): (value(key), call("PEXPIRETIME", key)) for key in call("KEYS", "*")}
    return found


def command(store, *words):
    return run_lockstep("store", *words, "--cluster", store.cluster, timeout=200)


def refusal(store, *words):
    result = subprocess.run([LOCKSTEP, "store", *words, "--cluster", store.cluster], capture_output=True, text=True, timeout=200)
    assert result.returncode > 0
    return result.stderr


def source(primary):
    return ["import", "--from", f"127.0.0.1:{primary.port}"]


def follow(store, primary, processes):
    follower = processes.start([LOCKSTEP, "store", *source(primary), "--cluster", store.cluster], log=store.path("import.log"))
    follower.wait_for_output("Following", 60)
    return follower


@pytest.mark.parametrize("server", ["redis-7", "redis-8", "valkey-8", "valkey-9"])
def test_all_types_go_in_and_out_as_files_and_as_payloads(server, start_peer, suites, tmp_path):
    peer = start_peer("--sanitize-dump-payload", "yes", server=server)
    fill(peer)
    expected = contents(peer)
    peer("SAVE")
    with Store() as store:
        call = store.connect(1)
        command(store, "import", tmp_path / "dump.rdb")
        assert contents(call) == expected
        for sender, receiver in [(call, peer), (peer, call)]:
            for (database, key), (_, deadline) in expected.items():
                sender("SELECT", database)
                receiver("SELECT", database)
                assert receiver("RESTORE", key, max(0, deadline), sender("DUMP", key), "REPLACE", "ABSTTL") == "OK"
            assert contents(receiver) == expected
        command(store, "export", tmp_path / "export.rdb")
        run(suites / "valkey/bin/valkey-cli", "-p", store.ports[2], "--rdb", tmp_path / "cli.rdb")
        for name in ["export.rdb", "cli.rdb"]:
            copy = start_peer("--dbfilename", name, server=server)
            assert (contents(copy), copy("FCALL", "seven", 0)) == (expected, 7)


@pytest.mark.parametrize(("first", "second"), [("redis-8", "valkey-9"), ("valkey-9", "redis-7")])
def test_fields_that_expire_pass_between_redis_and_valkey(first, second, start_peer, tmp_path):
    peer = start_peer("--dbfilename", "first.rdb", server=first)
    for key, value in [("small", "v"), ("large", "v" * 100)]:
        peer("HSET", key, "a", value, "b", value, "c", value)
        peer("HPEXPIREAT", key, FAR, "FIELDS", 1, "a")
        peer("HPEXPIREAT", key, FAR + 7, "FIELDS", 1, "b")
    peer("SAVE")
    with Store() as store:
        command(store, "import", tmp_path / "first.rdb")
        assert "fields that expire" in refusal(store, "export", tmp_path / "dump.rdb")
        assert not list(tmp_path.glob("dump.rdb*"))
        command(store, "export", tmp_path / "appendonly.aof")
        command(store, "import", "--replace", tmp_path / "appendonly.aof")
        assert contents(store.connect(0)) == contents(peer) == contents(start_peer("--appendonly", "yes", server=second))


def test_an_unsupported_type_is_named_and_changes_nothing(start_peer, tmp_path):
    peer = start_peer(server="redis-8")
    assert peer("VADD", "vectors", "VALUES", 2, 1, 1, "a") == 1
    peer("SAVE")
    with Store() as store:
        call = store.connect(0)
        call("SET", "mine", 1)
        for words in [["import", tmp_path / "dump.rdb"], source(peer)]:
            assert '"vectors" of database 0 has the type 7' in refusal(store, *words, "--replace")
        assert call("INCR", "mine") == 2


@pytest.mark.quick
@STORES
def test_an_export_comes_back_and_a_damaged_one_changes_nothing(options, tmp_path):
    file = tmp_path / "dump.rdb"
    with Store(*options) as store:
        call = store.connect(0)
        call("RPUSH", "list", *range(10_000))
        call("MSET", *range(200))
        expected = contents(call)
        command(store, "export", file)
        assert "--replace" in refusal(store, "import", file)
        call("SET", "later", 1)
        whole = file.read_bytes()
        for damaged in [whole[:-20], whole.replace(b"9999", b"9998"), whole + b"more"]:
            file.write_bytes(damaged)
            assert "Nothing was changed" in refusal(store, "import", "--replace", file)
        assert call("INCR", "later") == 2
        file.write_bytes(whole)
        command(store, "import", "--replace", file)
        assert contents(call) == expected


@pytest.mark.parametrize("options", [[], ["--on-disk"]], ids=str)
def test_an_export_shows_one_moment_while_keys_are_renamed(options, start_peer, tmp_path):
    count = 100_000
    with Store(*options) as store:
        call = store.connect(0)
        call("EVAL", "for n = 0, ARGV[1] - 1 do redis.call('SET', n, string.rep('v', 500)) end", 0, count)
        script = "for n = ARGV[1], ARGV[1] + 99 do redis.call('RENAME', n, n + ARGV[2]) end"
        starts = itertools.count(0, 100)
        with repeating(lambda: call("EVAL", script, 0, next(starts), count), pause=0):
            command(store, "export", tmp_path / "dump.rdb")
    keys = sorted(map(int, start_peer()("KEYS", "*")))
    assert keys == list(range(keys[0], keys[0] + count))


@STORES
@pytest.mark.parametrize("server", ["valkey-9", "redis-8"])
def test_an_import_follows_random_commands_through_deaths_without_a_second_dump(options, server, start_peer, processes):
    primary = start_peer("--repl-backlog-size", "256mb", server=server)
    fill(primary)
    generator = Generator(1)

    def write():
        if not (chosen := generator.command()).is_damaged and chosen.name != "HELLO":
            primary(*chosen.words)
        primary("RPUSH", "count", 1)
        primary("SET", f"brief {random.randrange(9)}", 1, "PX", 5)

    with Store(*options) as store:
        with repeating(write, pause=0.001):
            for node in NODES:
                follower = follow(store, primary, processes)
                assert store.connect(node)("SET", "a", 1).startswith("READONLY")
                store.kill(node)
                time.sleep(1)
                store.start_all()
                assert follower.poll() is None, follower.output
                follower.end()
            assert "still has a writer" in refusal(store, *source(primary), "--cutover")
        primary("DISCARD")
        assert b"sync_full:2\r" in primary("INFO", "stats")
        assert "differs" not in command(store, *source(primary), "--cutover")
        assert contents(store.connect(0)) == contents(primary)


def test_an_import_into_shards_writes_little_for_each_move_between_long_lists(valkey, processes):
    moves = 5000

    def written_bytes():
        return max(int(re.search(r"wchar: (\d+)", Path(f"/proc/{store.processes[node].pid}/io").read_text())[1]) for node in NODES)

    valkey("RPUSH", "wait", *(f"{number:0100}" for number in range(4 * moves)))
    with Store("--exact-shards=4") as store:
        follow(store, valkey, processes)
        before = written_bytes()
        for _ in range(moves):
            valkey("RPOPLPUSH", "wait", "active")
        assert valkey("WAIT", 1, 0) == 1
        each = (written_bytes() - before) / moves
        print(f"A node writes {each:.0f} bytes for each move.")
        assert 0 < each <= 1000
        assert contents(store.connect(1)) == contents(valkey)


def test_nothing_expires_while_the_primary_may_renew_it_and_a_new_history_is_not_copied(start_peer, processes):
    primary = start_peer("--enable-debug-command", "yes")
    with Store() as store:
        follower = follow(store, primary, processes)
        primary("SET", "session", 1, "PX", 1000)
        assert primary("WAIT", 1, 0) == 1
        with follower.stopped():
            assert primary("PERSIST", "session") == 1
            time.sleep(2.5)
        assert primary("WAIT", 1, 0) == 1
        primary("DEBUG", "CHANGE-REPL-ID")
        primary("CLIENT", "KILL", "TYPE", "replica")
        assert follower.wait(60) > 0 and "another history" in follower.output
        command(store, "import", "--stop")
        assert store.connect(0)("INCR", "session") == 2


def test_the_cutover_finds_and_replaces_a_key_that_the_stream_has_left_out(valkey, processes):
    with Store() as store:
        follow(store, valkey, processes)
        valkey("EVAL", "redis.set_repl(redis.REPL_NONE) redis.call('SET', 'hidden', 1)", 0)
        assert '"hidden" of database 0 differs' in command(store, *source(valkey), "--cutover")
        assert store.connect(0)("INCR", "hidden") == 2


def test_the_cutover_refuses_a_client_that_only_deletes_a_replica_and_a_part_of_a_cluster(valkey, start_peer):
    with Store() as store:
        valkey("MSET", *range(20_000))
        keys = itertools.count()
        with repeating(lambda: valkey("GETDEL", next(keys)), pause=0.01):
            assert "GETDEL" in refusal(store, *source(valkey), "--cutover")
        replica = start_peer("--replicaof", "127.0.0.1", valkey.port)
        until(lambda: b"master_link_status:up" in replica("INFO"))
        assert "is a replica" in refusal(store, *source(replica), "--cutover")
        assert "Redis Cluster" in refusal(store, *source(start_peer("--cluster-enabled", "yes", "--cluster-port", *free_ports(1))))


def test_celery_moves_to_the_store_outlasts_each_node_and_moves_back(valkey, start_peer, processes, tmp_path):
    tasks = {}

    def connect(url):
        app = celery.Celery(broker=url, backend=url)
        app.conf.broker_transport_options = app.conf.result_backend_transport_options = SENTINEL_OPTIONS
        return app

    def start_worker(url):
        worker = [sys.executable, "-m", "celery", "--app", "squares", "worker", "--pool", "solo"]
        return processes.start(worker, {"STORE_URL": url}, tmp_path / "worker.log", cwd=Path(__file__).parent)

    def send(number=None):
        number = len(tasks) if number is None else number
        tasks[number] = app.send_task("square", [number], ignore_result=True, headers={"ignore_result": False}).id

    def has_result(number):
        return app.backend.get_task_meta(tasks[number])["result"] == number * number

    def await_results():
        for number in list(tasks):
            until(lambda number=number: has_result(number), f"task {number} has its result")

    def stop(worker):
        worker.terminate()
        worker.wait(60)

    with Store(password="secret") as store:
        app = connect(f"redis://127.0.0.1:{valkey.port}")
        worker = start_worker(app.conf.broker_url)
        with repeating(send, pause=0.01):
            follow(store, valkey, processes)
            await_results()
            stop(worker)
        assert valkey("LLEN", "celery") > 0
        assert "differs" not in command(store, *source(valkey), "--cutover")
        valkey.process.end()

        app = connect(";".join(f"sentinel://:secret@127.0.0.1:{port}" for port in store.ports))
        worker = start_worker(app.conf.broker_url)
        for node in NODES * 2:
            with repeating(send, pause=0.01):
                await_results()
                store.kill(node)
                time.sleep(1)
            send()
            until(lambda: has_result(len(tasks) - 1), "the worker goes on")
            # Celery loses the task that is on its way to a worker when any broker dies.
            lost = [number for number in tasks if not has_result(number)]
            assert len(lost) <= 1
            for number in lost:
                send(number)
            store.start_all()
        stop(worker)

        command(store, "export", tmp_path / "dump.rdb")
        assert contents(start_peer()) == contents(store.connect(0))


def test_an_export_of_several_shards_is_refused_if_a_client_writes_but_not_if_keys_expire(tmp_path):
    file = tmp_path / "dump.rdb"
    with Store("--exact-shards=4") as store:
        call = store.connect(0)
        with repeating(lambda: call("INCR", "count"), pause=0):
            assert "--allow-writers" in refusal(store, "export", file)
            assert not file.exists()
            command(store, "export", "--allow-writers", file)
        call("EVAL", "for n = 1, 20000 do redis.call('SET', KEYS[1] .. n, 1, 'PX', n) end", 1, "{a}")
        command(store, "export", file)


def test_a_key_of_two_dumps_is_refused_and_half_an_import_is_not_read(valkey, tmp_path):
    valkey("SET", "twice", 1)
    valkey("SAVE")
    file = Path(valkey("CONFIG", "GET", "dir")[1].decode()) / "dump.rdb"
    with Store() as store:
        call = store.connect(0)
        assert "more than one dump" in refusal(store, "import", file, file)
        for words in [("GET", "twice"), ("GET", "absent"), ("DBSIZE",)]:
            assert str(call(*words)).startswith("LOADING")
        command(store, "import", file)
        assert call("GET", "twice") == b"1"


def test_a_transaction_of_the_primary_arrives_whole_in_several_shards(valkey, processes):
    def write():
        for words in ["MULTI", "INCR a", "MSET x 1 y 1", "INCR b", "EXEC"]:
            valkey(*words.split())

    with Store("--exact-shards=4") as store:
        follow(store, valkey, processes)
        call = store.connect(0)
        with repeating(write, pause=0.005):
            while int((values := call("MGET", "a", "b"))[0] or 0) < 100:
                assert values[0] == values[1]


def test_a_stream_without_a_common_dump_is_exported_as_commands(start_peer, tmp_path):
    with Store() as store:
        call = store.connect(0)
        call("XADD", "stream", "1-1", "field", bytes(16_378))
        call("XGROUP", "CREATE", "stream", "g", 0)
        call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
        assert "no common dump" in refusal(store, "export", tmp_path / "dump.rdb")
        command(store, "export", tmp_path / "appendonly.aof")
        assert contents(start_peer("--appendonly", "yes")) == contents(call)


def test_the_users_of_a_server_are_copied_from_its_list(valkey):
    valkey("ACL", "SETUSER", "shop", "on", ">secret", "~cart:*", "+@read", "+set")
    with Store() as store:
        call = store.connect(0)
        for line in reversed(valkey("ACL", "LIST")):
            _, name, *rules = line.split()
            assert call("ACL", "SETUSER", name, "reset", *rules) == "OK"
        assert call("AUTH", "shop", "secret") == call("SET", "cart:1", 1) == "OK"
        assert call("GET", "other").startswith("NOPERM")
