"""Random commands of Redis.

The commands leave out the differences that docs/store/commands.md lists, and replies that depend on the time or on chance. A tenth of the
commands is damaged, to compare the errors too.
"""

import random
import re
from typing import NamedTuple

# `a|b` is a choice, `[…]` is optional, `{…}` comes one to three times, and a word in lower case is drawn from WORDS.
FORMS = """
SET key value [NX|XX] [GET] [EXAT far|KEEPTTL]; SET key value IFEQ value; GET key; GETSET key value; GETDEL key; SETNX key value
DELIFEQ key value; GETEX key [EXAT far|PERSIST]; MGET {key}; MSET {key value}; MSETNX {key value}; APPEND key value; STRLEN key
MSETEX 2 key value key value [NX|XX] [EXAT far|KEEPTTL]
SETRANGE key small value; GETRANGE key index index; INCR key; DECR key; INCRBY key integer; DECRBY key integer
INCRBYFLOAT float half; LCS key key [LEN|IDX] [MINMATCHLEN small] [WITHMATCHLEN]; SETBIT key offset 0|1; GETBIT key offset
BITCOUNT key [index index [BIT|BYTE]]; BITPOS key 0|1 [index [index [BIT|BYTE]]]; BITOP AND|OR|XOR key {key}; BITOP NOT key key
BITFIELD_RO key GET width offset; BITFIELD key [OVERFLOW WRAP|SAT|FAIL] {SET|INCRBY width offset field} [GET width offset]
PFADD log {count}; PFCOUNT {log}; PFMERGE log {log}; DEL {key}; EXISTS {key}; TYPE key; RENAME key key; RENAMENX key key
COPY key key [DB 0|1] [REPLACE]; MOVE key 0|1; SELECT 0|0|1; DBSIZE; KEYS pattern; EXPIREAT key far|1 [NX|XX|GT|LT]; EXPIRETIME key
PERSIST key; SORT list [LIMIT index index] [DESC] [ALPHA] [STORE list]; HSET hash {member value}; HSETNX hash member value
HGET hash member; HMGET hash {member}; HDEL hash {member}; HLEN hash; HKEYS hash; HVALS hash; HGETALL hash; HEXISTS hash member
HSTRLEN hash member; HINCRBY hash member integer; HINCRBYFLOAT hash f half
HEXPIREAT hash far|1 [NX|XX|GT|LT] FIELDS 2 member member; HEXPIRETIME hash FIELDS 1 member; HPERSIST hash FIELDS 1 member
HGETEX hash [EXAT far|PERSIST] FIELDS 1 member; HSETEX hash [FNX|FXX] [EXAT far|KEEPTTL] FIELDS 1 member value
HGETDEL hash FIELDS 1 member; LPUSH list {value}; RPUSH list {value}; LPUSHX list value; LPOP list [small]; RPOP list [small]
LLEN list; LINDEX list index; LRANGE list index index; LSET list index value; LINSERT list BEFORE|AFTER value value
LREM list index value; LTRIM list index index; LPOS list value [RANK index] [COUNT small] [MAXLEN small]
LMOVE list list LEFT|RIGHT LEFT|RIGHT; RPOPLPUSH list list; LMPOP 2 list list LEFT|RIGHT [COUNT small]; SADD set {member}
SREM set {member}; SMOVE set set member; SCARD set; SISMEMBER set member; SMISMEMBER set {member}; SMEMBERS set; SINTER {set}
SUNION {set}; SDIFF {set}; SINTERSTORE|SUNIONSTORE|SDIFFSTORE set {set}; SINTERCARD 2 set set [LIMIT small]
ZADD zset [NX|XX] [GT|LT] [CH] {score member}; ZADD zset [NX|XX|GT] INCR score member; ZINCRBY zset score member; ZREM zset {member}
ZCARD zset; ZSCORE zset member; ZMSCORE zset {member}; ZRANK|ZREVRANK zset member [WITHSCORE]; ZCOUNT zset bound bound
ZRANGE zset index index [REV] [WITHSCORES]; ZRANGE zset bound bound BYSCORE [REV] [LIMIT index index] [WITHSCORES]
ZRANGEBYSCORE|ZREVRANGEBYSCORE zset bound bound [WITHSCORES] [LIMIT small index]; ZREVRANGE zset index index
ZRANGESTORE zset zset index index; ZADD words {0 member}; ZRANGEBYLEX|ZREVRANGEBYLEX words edge edge [LIMIT small index]
ZLEXCOUNT|ZREMRANGEBYLEX words edge edge; ZREMRANGEBYRANK zset index index; ZREMRANGEBYSCORE zset bound bound
ZPOPMIN|ZPOPMAX zset [small]; ZMPOP 2 zset zset MIN|MAX [COUNT small]
ZUNION|ZINTER 2 zset zset|set [WEIGHTS half half] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]; ZDIFF 2 zset zset [WITHSCORES]
ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE zset 2 zset zset; ZINTERCARD 2 zset zset
XADD stream [NOMKSTREAM] [MAXLEN 8|MINID id] next {member value}; XADD stream next member value; XLEN stream
XRANGE stream start end [COUNT small]; XREVRANGE stream end start [COUNT small]; XDEL stream {id}; XTRIM stream MAXLEN small
XREAD [COUNT small] STREAMS stream id|$; XGROUP CREATE stream group id|$|0 [MKSTREAM]; XGROUP SETID stream group id|$
XGROUP DESTROY stream group; XGROUP CREATECONSUMER|DELCONSUMER stream group member; XACK stream group {id}; XPENDING stream group
XREADGROUP GROUP group member [COUNT small] [NOACK] STREAMS stream >|>|0; XCLAIM stream group member 0 {id} [FORCE] [JUSTID]
XAUTOCLAIM stream group member 0 start [COUNT small] [JUSTID]; XINFO GROUPS stream; HELLO 2|3; MULTI; EXEC; EXEC; EXEC; WATCH key
DISCARD; GEOADD places [NX|CH] {degrees degrees member}; GEODIST places member member [km|mi]; GEOHASH places {member}
GEOSEARCH places FROMLONLAT degrees degrees BYRADIUS reach km ASC [COUNT 3] [WITHDIST] [WITHHASH]
GEOSEARCH places FROMLONLAT degrees degrees BYBOX reach reach km DESC; EVAL script 1 key value; EVAL text 0 value lua
"""
KEYS = {kind: [f"{kind}{index}" for index in range(3)] for kind in ["key", "hash", "list", "set", "zset", "stream"]}
ALL_KEYS = {key for keys in KEYS.values() for key in keys}
WORDS = {
    "log": ["log0", "log1", "log2"],
    "words": ["words"],
    "group": ["g", "h"],
    "far": [4102444800, 4102444900],
    "value": ["", "a", "ab", "banana", "0", "7", "-3", "1.5", "x" * 30],
    "member": ["a", "b", "c", "d", "1", "2", "10"],
    "field": [0, 1, -1, 5, 255, -129, 2**62, -(2**62)],
    "degrees": [number / 997 for number in range(-60000, 60000)],
    "reach": [0, 500, 2000, 5000],
    "small": range(5),
    "count": range(5000),
    "index": range(-6, 7),
    "offset": [0, 1, 7, 8, 13, 100, 200000],
    "integer": [0, 1, -1, 5, 255, -129, 2**62, 2**63 - 1, 1 - 2**63],
    "half": [0, 0.5, -1.5, 2, 1024.25],
    "score": [0, 1, 2, -1, 0.1, 1e-9, 2.5e20, 1e300, "inf", "-inf"],
    "bound": [0, 1, "(1", 2, "(0", "-inf", "+inf", "(inf"],
    "edge": ["-", "+", "[a", "(a", "[c", "(c", "[1"],
    "width": ["u1", "u8", "i5", "i16", "u63", "i64"],
    "pattern": ["*", "k*", "?ey[0-1]", "*[^0]", "s*t?", "\\key1"],
    "script": [
        "return redis.call('get', KEYS[1])",
        "return {redis.pcall('incr', KEYS[1]), 3.7, true, false, {ARGV[1]}}",
        "redis.call('set', KEYS[1], cmsgpack.pack({1.5, -200, 70000, ARGV[1], 0.1})) return 1",
        "return cjson.encode({cmsgpack.unpack(cmsgpack.pack(ARGV[1], {a = -2^40}))})",
        "return redis.sha1hex(ARGV[1])",
        "redis.setresp(3) return redis.call('hgetall', 'hash0') and redis.call('type', KEYS[1])",
        "return {double = #ARGV[1] / 4}",
    ],
    "text": [
        "return {string.find(ARGV[1], ARGV[2])}",
        "return {string.match(ARGV[1], ARGV[2], 2)}",
        "return {string.gsub(ARGV[1], ARGV[2], '<%0%1>')}",
        "return {ARGV[1]:gsub(ARGV[2], {a = 'A'}, 2)}",
        "local all = {} for part in ARGV[1]:gmatch(ARGV[2]) do all[#all + 1] = part end return all",
    ],
    "lua": ["", "a*", "(a)(n?)", "^b.-a", "%d+$", "[^%a.]", "()a+()", "%bba", "%f[%w]%w", "(an)%1", "[a-c]-n", "((.).)", "%", "[a", "(a"],
}


class Command(NamedTuple):
    words: list
    is_damaged: bool

    @property
    def name(self):
        return self.words[0]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        # The first half of the newest ID of a stream.
        self.time = 1
        self.forms = [re.findall(r"[][{}]|[^][{}\s]+", form) for form in re.split("[;\n]", FORMS.strip())]

    def command(self):
        words = self._expand(self.random.choice(self.forms))
        if self.random.random() > 0.1 or not _may_be_damaged(words):
            return Command(words, is_damaged=False)
        place = self.random.randrange(2, len(words) + 1)
        words[place : place + 1] = self.random.choice([[], ["wrong"], [""]])
        return Command(words, is_damaged=True)

    def _expand(self, form):
        words = []
        tokens = iter(form)
        for token in tokens:
            if token not in ("[", "{"):
                words.append(self._word(self.random.choice(token.split("|"))))
                continue
            inner = _until_closing_bracket(tokens)
            # In `[EXAT far|PERSIST]` the choice is between all that is before the bar and all that is after it.
            if inner[0] in ("EXAT", "MAXLEN") and "|" in inner[1]:
                inner = self.random.choice(" ".join(inner).split("|")).split()
            repeats = self.random.randrange(2) if token == "[" else self.random.randrange(1, 4)
            for _ in range(repeats):
                words += self._expand(inner)
        return words

    def _word(self, name):
        draw = self.random
        if name in KEYS:
            # A few keys have the wrong type.
            kind = name if draw.random() < 0.97 else draw.choice(list(KEYS))
            return draw.choice(KEYS[kind])
        if name == "next":
            self.time += draw.randrange(2)
            return f"{self.time}-*"
        if name in ("id", "start", "end"):
            time = max(1, self.time - draw.randrange(12))
            recent = f"{time}-{draw.randrange(2)}"
            if name == "id":
                return recent
            return draw.choice([recent, f"({recent}", str(time), "-" if name == "start" else "+"])
        return draw.choice(WORDS[name]) if name in WORDS else name


def _until_closing_bracket(tokens):
    """Takes the tokens up to the bracket that closes the one just taken, and returns them without that bracket."""
    inner = []
    depth = 1
    for token in tokens:
        if token in ("[", "{"):
            depth += 1
        elif token in ("]", "}"):
            depth -= 1
        if depth == 0:
            return inner
        inner.append(token)
    raise ValueError(f"A bracket before {inner} is not closed.")


def _may_be_damaged(words):
    if len(words) < 3 or words[0] in ("EVAL", "XADD", "PFADD", "PFMERGE"):
        return False
    return {"words", "places", "FIELDS"}.isdisjoint(words)
