"""Measures a move from Valkey: the memory of small values, an import, a restart, and the growth of each command's cost."""

import os
import time
from pathlib import Path

from comparisons.store import memory
from harness.processes import run_lockstep
from harness.resp import Error, connect_when_serving
from harness.store import NODES, Store
from support import valkey
from support.programs import workplace
from support.report import Report, option_parser, positive

KINDS = {
    "string with a time to live": lambda n: ["SET", f"u:{n}", os.urandom(64), "EX", 99_999],
    "hash of 8": lambda n: ["HSET", f"u:{n}", *(word for m in range(8) for word in (f"field{m}", f"value{n}"))],
    "sorted set of 10": lambda n: ["ZADD", f"u:{n}", *(word for m in range(10) for word in (m, f"m{m}"))],
    "set of 20 numbers": lambda n: ["SADD", f"u:{n}", *range(n, n + 20)],
    "stream entry": lambda n: ["XADD", "s", "*", "sensor", n % 10, "value", n, "unit", "c"],
}
FILL = """RPUSH l #; HSET h # 1; HEXPIRE h 9999 FIELDS 1 #; SADD s m#; ZADD z # #; ZADD lex 0 #; XADD x # a b; APPEND t 0123456789;
    SET k# 1 EX 9999; GEOADD g 1.# 1.# #"""
# The commands whose documented cost is constant or logarithmic in the size of a value or of the database.
# `+` joins commands that undo each other.
STEADY = """GET k1; SET k1 1 EX 9999; INCR k2; STRLEN t; GETRANGE t 1 5; SETRANGE t 1 a; APPEND t a; GETBIT t 9; SETBIT t 9 1;
    BITCOUNT t 0 1; BITPOS t 1; BITFIELD t INCRBY u8 0 1; EXISTS l; TYPE h; TTL z; EXPIRE z 9999 + PERSIST z; RENAME h r + RENAME r h;
    RENAME t r + RENAME r t; DBSIZE; RANDOMKEY; SCAN 0; MEMORY USAGE z; SWAPDB 0 1 + SWAPDB 0 1; SELECT 2 + SET a 1 + FLUSHDB + SELECT 0;
    LLEN l; LINDEX l -1; LRANGE l 0 5; LPUSH l a + LPOP l; RPUSH l a + RPOP l; LSET l 0 1; LPOS l 1; LPUSH l a + LREM l 1 a;
    LINSERT l BEFORE 1 a + LTRIM l 1 -1; LMOVE l l LEFT RIGHT; HGET h 1; HMGET h 1 2; HLEN h; HEXISTS h 1; HSTRLEN h 1;
    HSET h a 1 + HDEL h a; HINCRBY h 1 1; HRANDFIELD h 3; HSCAN h 0; HTTL h FIELDS 1 1; HEXPIRE h 9999 FIELDS 1 2; SCARD s; SISMEMBER s m1;
    SADD s a + SREM s a; SRANDMEMBER s 3; SSCAN s 0; SMOVE s r m1 + SMOVE r s m1; SINTER s few; SDIFF few s; SINTERCARD 2 s s LIMIT 3;
    SINTERSTORE out few s; SADD s a + SPOP s; ZCARD z; ZSCORE z 1; ZRANK z 5; ZCOUNT z 0 +inf; ZINCRBY z 1 1; ZADD z 0 a + ZREM z a;
    ZADD z 0 a + ZPOPMIN z; ZADD z 0 a + ZREMRANGEBYSCORE z 0 0; ZRANGE z 0 5; ZREVRANGEBYSCORE z +inf 0 LIMIT 0 5;
    ZRANGEBYLEX lex [1 [9 LIMIT 0 5; ZLEXCOUNT lex [1 [9; ZRANDMEMBER z 3; ZSCAN z 0; ZRANGESTORE out z 0 5; ZINTER 2 z few; ZDIFF 2 few z;
    ZINTERCARD 2 z z LIMIT 3; GEOPOS g 1; GEODIST g 1 2; GEOSEARCH g FROMMEMBER 1 BYRADIUS 1 m;
    GEOSEARCH g FROMMEMBER 1 BYRADIUS 999 km COUNT 3 ANY; XLEN x; XRANGE x 2 999999 COUNT 5; XREVRANGE x 999999 0 COUNT 5;
    XREAD COUNT 5 STREAMS x 0; XINFO STREAM x; XINFO GROUPS x; XINFO CONSUMERS x g; XPENDING x g; XPENDING x g 0 999999 5 idle;
    XCLAIM x g c 0 5; XAUTOCLAIM x g c 0 0 COUNT 5; XREADGROUP GROUP g c COUNT 5 STREAMS x 0; XACK x g 1; XDEL x 1; XADD x MINID 0 * a b"""
SIZES = (10, 100_000)
# The growth between these sizes, as a multiple of Valkey's growth, from which a command is listed.
LISTED_GROWTH = 4


def send(call, commands):
    commands = list(commands)
    for start in range(0, len(commands), 1000):
        call.send(*commands[start : start + 1000])
        for command in commands[start : start + 1000]:
            assert not isinstance(reply := call.read(), Error), f"{command}: {reply}"


def processor_seconds(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rsplit(")")[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def compare(report, bound, name, ours, theirs):
    report.add(name, ours)
    report.add(f"{name}, Valkey", theirs)
    report.at_most(bound, f"{name} / Valkey", name, f"{name}, Valkey")


def bytes_of_each(port, pid, command, count):
    """The first third of the values is left out, because it also fills the rings and the buffers."""
    call = connect_when_serving(port)
    send(call, map(command, range(count // 3)))
    before = memory(pid)[0]
    send(call, map(command, range(count // 3, count)))
    return (memory(pid)[0] - before) / (count - count // 3)


def measure_import_and_restart(report, count):
    with workplace() as (folder, _), Store() as store:
        with valkey.lone_server("--dir", folder) as peer:
            send(connect_when_serving(peer.port), [*(["SET", f"key:{n}", os.urandom(64)] for n in range(count)), ["SAVE"]])
        start = time.monotonic()
        with valkey.lone_server("--dir", folder) as peer:
            load_seconds = time.monotonic() - start
            load_work = processor_seconds(peer.pid)
        start = time.monotonic()
        run_lockstep("store import", folder / "dump.rdb", "--cluster", store.cluster, timeout=600)
        compare(report, 10, "milliseconds of an import", 1000 * (time.monotonic() - start), 1000 * load_seconds)
        for node in NODES:
            store.connect(node)("SAVE")
        store.kill(*NODES)
        store.start_all()
        work = max(processor_seconds(store.processes[node].pid) for node in NODES)
        compare(report, 1.5, "processor milliseconds of a restart", 1000 * work, 1000 * load_work)


def growth_of_commands(port):
    call = connect_when_serving(port)
    times = {text.strip(): {size: [] for size in SIZES} for text in STEADY.split(";")}
    for size in SIZES:
        call("FLUSHALL")
        send(call, (text.split() for n in range(1, size + 1) for text in FILL.replace("#", str(n)).split(";")))
        send(call, map(str.split, ["SADD few m1 1", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >"]))
        call("SAVE")
        for text in [*times] * 5:
            start = time.monotonic()
            send(call, [part.split() for part in text.split(" + ")] * 30)
            times[text][size].append(time.monotonic() - start)
    return {text: min(rounds[SIZES[1]]) / min(rounds[SIZES[0]]) for text, rounds in times.items()}


def main():
    parser = option_parser("moving", __doc__, seconds=None)
    parser.add_argument(
        "--values", type=positive(int), default=1_000_000, help="the number of keys; a quarter of it for the memory of each kind"
    )
    options = parser.parse_args()
    report = Report()
    for name, command in KINDS.items():
        with Store() as store, valkey.lone_server() as peer:
            servers = [(store.ports[0], store.processes[0].pid), (peer.port, peer.pid)]
            compare(report, 1.5, f"bytes of a {name}", *(bytes_of_each(*server, command, options.values // 4) for server in servers))
    measure_import_and_restart(report, options.values)
    with Store() as store, valkey.lone_server() as peer:
        ours, theirs = map(growth_of_commands, [store.ports[0], peer.port])
    report.add("commands compared at two sizes", len(ours))
    for text in ours:
        if ours[text] > LISTED_GROWTH * max(1, theirs[text]):
            compare(report, LISTED_GROWTH, f"growth of {text}", ours[text], theirs[text])
    report.finish(options.json)


if __name__ == "__main__":
    main()
