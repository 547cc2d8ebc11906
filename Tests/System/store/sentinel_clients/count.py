"""Increments a counter for ever through the sentinels at the given ports."""

import contextlib
import sys
import time

import redis

client = redis.Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]], socket_timeout=1).master_for("mymaster")
while True:
    with contextlib.suppress(redis.RedisError):
        client.incr("python")
    time.sleep(0.02)
