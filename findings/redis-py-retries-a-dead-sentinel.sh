#!/usr/bin/env bash
# redis-py calls a dead sentinel eleven times, with pauses, before it asks the next sentinel.
#
# One would expect a list of sentinels to make a refused connection free. Seen with redis-py 8.1.0: each sentinel gets the retries of a
# plain client, which take about four seconds. Celery pays that for each new connection, so a worker paused for 47 seconds.
#
# Output seen:
#     attempts by default: 11, with retry=None: 1
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work"
"$work/bin/pip" install --quiet redis==8.1.0
"$work/bin/python" - <<'END'
import contextlib, socket, sys
import redis

closed = socket.socket()
closed.bind(("127.0.0.1", 0))
events = []
sys.addaudithook(lambda name, _: events.append(name))

def attempts(options):
    events.clear()
    with contextlib.suppress(redis.ConnectionError):
        redis.Sentinel([closed.getsockname()], sentinel_kwargs=options).discover_master("mymaster")
    return events.count("socket.connect")

counts = attempts(None), attempts({"retry": None})
print("attempts by default: %d, with retry=None: %d" % counts)
assert counts == (11, 1)
END
