"""The recipes of docs/store/settings.md: users, eviction, notifications, functions and statistics."""

import re

import pytest

from harness.ports import LOOPBACK, free_ports, get_page, is_open
from harness.processes import run_lockstep
from harness.store import NODES, Store
from harness.waiting import until
from store.test_memory import CONTAINER, VALUE, LimitedStore

LIBRARY = "#!lua name=shop\nredis.register_function('fetch', function(keys, args) return redis.call('GET', args[1]) end)"


def replies(call, text):
    """Sends commands that are separated by semicolons as one pipeline."""
    commands = [line.split() for line in text.split(";")]
    call.send(*commands)
    return [call.read() for _ in commands]


def figure(call, name):
    return int(re.search(rf"\n{name}[:=](\d+)", call("INFO", "all").decode())[1])


@pytest.mark.quick
def test_a_user_reaches_a_foreign_key_in_no_way_also_after_a_restart_and_a_resize():
    with Store(password="secret") as store:
        admin = store.connect(0)
        admin("FUNCTION", "LOAD", LIBRARY)
        assert set(replies(admin, "ACL SETUSER shop on >old >new ~shop:* &* +@all -acl; CONFIG SET notify-keyspace-events KEA")) == {"OK"}
        assert "No user could" in admin("ACL", "SETUSER", "default", "off")
        store.kill(*NODES)
        store.start_all()
        run_lockstep("shards resize store --to 3 --cluster", store.cluster)
        admin, shop, listener = map(store.connect, NODES)
        assert shop("AUTH", "shop", "old") == listener("AUTH", "shop", "new") == "OK"
        listener("PSUBSCRIBE", "*")
        admin("SET", "{shop:a}", "private")
        assert (
            replies(shop, "RPUSH shop:a a; SET {shop:a} 1; LLEN shop:a; GET {shop:a}")[1::2]
            == ["NOPERM No permissions to access a key"] * 2
        )
        assert listener.read()[2:] == [b"__keyspace@0__:shop:a", b"rpush"]
        for text in [
            "SORT shop:a GET {shop:*}",
            "SORT shop:a BY *",
            "SORT shop:a STORE b",
            "COPY {shop:a} shop:b",
            "MONITOR",
            "SYNC",
            "FLUSHALL",
            "MULTI; GET b; EXEC",
        ]:
            assert "NOPERM" in str(replies(shop, text))
        for text in [
            "FCALL fetch 1 shop:a {shop:a}",
            "EVAL_RO return(redis.call('GET','{shop:a}')) 1 shop:a",
            "MULTI; FCALL fetch 1 shop:a {shop:a}; EXEC",
        ]:
            assert "ACL failure" in str(replies(shop, text))
        assert admin("FCALL", "fetch", 1, "shop:a", "{shop:a}") == b"private"
        admin("ACL", "DELUSER", "shop")
        with pytest.raises(ConnectionError):
            shop.read()


@pytest.mark.parametrize("shards", [1, 4])
def test_the_notifications_are_those_of_valkey(shards, valkey):
    session = """SET a 1; SET a 2 EX 99; PERSIST a; INCR a; APPEND a 1; GETEX a EX 99; RENAME a b; COPY b c; MOVE c 1; EXPIRE b 0;
        MSET a 1 b 2; SETEX a 99 1; MSETEX 1 a 1 EX 99; GETDEL a; SETBIT a 1 1; BITOP NOT b a; DEL a b; RPUSH l 1 2 3 4; LSET l 0 1;
        LTRIM l 0 -1; LMOVE l m LEFT RIGHT; RPOPLPUSH l m; SORT m STORE n; BLPOP l m 0; LMPOP 1 l RIGHT; HSET h a 1; HSET h a 1;
        HINCRBY h b 1; HEXPIRE h 99 FIELDS 1 a; HPERSIST h FIELDS 1 a; HDEL h a b; SADD s 1 2; SADD s 1; SMOVE s t 1; SUNIONSTORE u s t;
        SINTERSTORE u s t; SPOP s; ZADD z 1 a 2 b; ZINCRBY z 1 a; ZPOPMIN z; ZREMRANGEBYRANK z 0 -1; XADD x 1 a b; XADD x MAXLEN 1 2 a b;
        XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >; XGROUP SETID x g 0; XGROUP DELCONSUMER x g c; XGROUP DESTROY x g; XDEL x 2;
        PFADD p 1; EVAL redis.call('SET',KEYS[1],1) 1 e; FLUSHALL; SET end 1 PX 500"""

    def events(call, listener):
        call("CONFIG", "SET", "notify-keyspace-events", "KAn")
        listener("PSUBSCRIBE", "*")
        replies(call, session)
        seen = list(iter(lambda: listener.read()[2:], [b"__keyspace@0__:end", b"expired"]))
        return sorted(seen) if shards > 1 else sorted(seen, key=lambda event: event[0])

    with Store(f"--exact-shards={shards}") as store:
        assert events(store.connect(0), store.connect(1)) == events(valkey, type(valkey)(valkey.port))


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-ttl"])
def test_a_cache_takes_four_times_its_memory_and_keeps_the_keys_that_the_policy_spares(policy):
    with LimitedStore() as store:
        writer, reader = store.connect(0), store.connect(2)
        assert writer("CONFIG", "SET", "maxmemory-policy", policy) == "OK"
        spared = [f"spared {number}" for number in range(100)]
        for key in spared:
            writer("SET", key, VALUE)
        for step in range(4 * CONTAINER // len(VALUE) // 50):
            writer.send(*[("SET", f"{step}:{number}", VALUE, "EX", 9999) for number in range(50)])
            assert {writer.read() for _ in range(50)} == {"OK"}
            assert reader("TOUCH", *spared) == len(spared)
        assert writer("DBSIZE") * len(VALUE) > CONTAINER // 8
        assert figure(writer, "evicted_keys") > 0 and store.peak() < CONTAINER


def test_a_cache_of_small_values_makes_room_for_large_values():
    with LimitedStore() as store:
        call = store.connect(0)
        call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        for start in range(0, 700_000, 500):
            assert call("MSET", *(word for key in range(start, start + 500) for word in (key, VALUE[:250]))) == "OK"
        assert {call("SET", f"large {number}", VALUE * 10) for number in range(3000)} == {"OK"}


@pytest.mark.quick
def test_statistics_the_slow_log_and_a_monitor_see_each_path_of_a_command():
    with Store() as store:
        call, monitor = store.connect(0), store.connect(0)
        replies(call, "CONFIG RESETSTAT; SET a x; INCR a; GET a; MULTI; GET b; EXEC; NONSENSE")
        for text in ["GET a", "MGET a b", "LLEN a"]:
            replies(call, text)
        assert [figure(call, name) for name in ["keyspace_hits", "keyspace_misses", "cmdstat_get:calls", "total_error_replies"]] == [
            4,
            2,
            3,
            3,
        ]
        call("EVAL", "for n = 1, 3e7 do end", 0)
        assert call("SLOWLOG", "GET", 1)[0][3][0] == b"EVAL"
        monitor("MONITOR")
        replies(call, "GET a; AUTH user secret; SET a é")
        assert [monitor.read().split("] ")[1] for _ in range(3)] == [
            '"GET" "a"',
            '"AUTH" "(redacted)" "(redacted)"',
            r'"SET" "a" "\xc3\xa9"',
        ]


def test_the_exporter_of_debian_finds_the_usual_metrics(suites, processes):
    with Store() as store:
        replies(store.connect(0), "SET a x; INCR a; GET a")
        [port] = free_ports(1)
        options = [f"-redis.addr={LOOPBACK}:{store.ports[0]}", f"-web.listen-address={LOOPBACK}:{port}"]
        processes.start([suites / "exporter/usr/bin/prometheus-redis-exporter", *options], log=store.path("exporter.log"))
        until(lambda: is_open(port))
        page = get_page(LOOPBACK, port, "/metrics")[1]
        names = [
            "up 1",
            "keyspace_hits_total 1",
            "expired_keys_total",
            "evicted_keys_total",
            'commands_total{cmd="set"} 1',
            'errors_total{err="ERR"}',
            "slowlog_length",
            "net_input_bytes_total",
        ]
        assert [name for name in names if f"\nredis_{name}" not in page] == []


@pytest.mark.quick
@pytest.mark.parametrize("options", [[], ["--on-disk"]], ids=str)
def test_swapped_databases_wake_clients_expire_and_outlast_a_restart(options):
    with Store(*options) as store:
        call, waiter = store.connect(0), store.connect(1)
        waiter.send(["BLPOP", "jobs", 0])
        until(lambda: figure(store.connect(1), "blocked_clients") == 1)
        replies(call, "SET a zero; SELECT 1; SET a one; RPUSH jobs 1; SAVE; SET brief 1 PX 500; SWAPDB 0 1; APPEND a !; SELECT 0")
        assert waiter.read() == [b"jobs", b"1"]
        until(lambda: call("DBSIZE") == 1)
        call("SAVE")
        store.kill(*NODES)
        store.start_all()
        assert [replies(store.connect(node), "GET a; SELECT 1; GET a") for node in NODES] == [[b"one", "OK", b"zero!"]] * 3


def test_ended_watches_and_deleted_keys_leave_used_memory_and_another_watch_stays():
    with Store() as store:
        call, other = store.connect(0), store.connect(1)
        other("WATCH", 0)
        before = figure(call, "used_memory")
        for start in range(0, 300_000, 500):
            call("WATCH", *range(start, start + 500))
            call("UNWATCH")
            call("SET", f"key {start}", VALUE * 10)
        call("FLUSHALL")
        until(lambda: figure(call, "used_memory") < before + 15_000_000, seconds=30)
        assert replies(other, "MULTI; SET 0 1; EXEC")[2] == ["OK"]


@pytest.mark.quick
def test_all_consumers_get_their_entries_and_the_end_of_their_stream():
    with Store() as store:
        call = store.connect(0)
        call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        consumers = [store.connect(0) for _ in range(8)]
        for number, consumer in enumerate(consumers):
            consumer.send(f"XREADGROUP GROUP g {number} COUNT 1 BLOCK 9000 STREAMS s >".split())
        until(lambda: figure(call, "blocked_clients") == 8)
        replies(call, "XADD s * a b;" * 5 + "EXPIRE s 3")
        assert sorted(str(consumer.read())[:7] for consumer in consumers) == ["NOGROUP"] * 3 + ["[[b's',"] * 5


def test_scripts_make_a_snapshot_due_although_they_write_almost_nothing():
    with Store() as store:
        call = store.connect(0)
        snapshots = [set(store.path(node).glob("snapshot-*")) for node in NODES]
        for _ in range(10):
            call("EVAL", "for n = 1, 1e8 do end", 0)
        until(lambda: all(set(store.path(node).glob("snapshot-*")) - snapshots[node] for node in NODES))


@pytest.mark.quick
def test_a_library_is_not_taken_for_a_script_nor_loaded_for_long_nor_dropped_by_an_import(tmp_path):
    library = (
        "#!lua" + " " * 200 + "name=l\nredis.register_function{function_name='f', flags={'no-writes'}, callback=function() return 7 end}"
    )
    with Store() as store:
        call = store.connect(0)
        assert "timeout" in call("FUNCTION", "LOAD", library + " for n = 1, 3e7 do end")
        call("SCRIPT", "LOAD", library)
        call("FUNCTION", "LOAD", library)
        run_lockstep("store export", tmp_path / "dump.rdb", "--cluster", store.cluster)
        with pytest.raises(AssertionError, match="functions already"):
            run_lockstep("store import", tmp_path / "dump.rdb", "--cluster", store.cluster)
        assert [store.connect(node)("FCALL_RO", "f", 0) for node in NODES] == [7] * 3
