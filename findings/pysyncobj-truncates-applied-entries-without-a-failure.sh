#!/usr/bin/env bash
# With `appendEntriesUseBatch=False` and many calls in flight, a healthy follower of PySyncObj cuts entries that it has applied out of its
# log, and logs at the level CRITICAL that it may have diverged. No node has failed, and the term stays the same. The counters still agree.
#
# Our guess was that a Raft follower truncates its log only after a change of leader. Seen with pysyncobj 0.3.17.
#
# Output seen:
#     truncated=True terms=1 counters_agree=True
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv tools
tools/bin/pip install --quiet --no-compile pysyncobj==0.3.17
timeout 300 tools/bin/python - <<'END' | tee seen
import logging, multiprocessing, socket, threading, time
import pysyncobj

class Counter(pysyncobj.SyncObj):
    def __init__(self, own, others):
        super().__init__(own, others, pysyncobj.SyncObjConf(appendEntriesUseBatch=False, raftMinTimeout=2, raftMaxTimeout=3))
        self.value = 0

    @pysyncobj.replicated
    def add(self):
        self.value += 1

def serve(own):
    logging.getLogger("pysyncobj.syncobj").addFilter(lambda record: "already-applied" in record.getMessage() and truncated.set())
    node = Counter(own, [each for each in addresses if each != own])
    while not node.isReady():
        time.sleep(0.1)
    term = node.getStatus()["raft_term"]
    if node.getStatus()["leader"] == node.selfNode:
        room, end = threading.Semaphore(200), time.monotonic() + 120
        while time.monotonic() < end and not truncated.is_set():
            room.acquire()
            node.add(callback=lambda *_: room.release())
        ended.set()
    ended.wait()
    time.sleep(5)
    results.put((term, node.getStatus()["raft_term"], node.value))
    time.sleep(5)

context = multiprocessing.get_context("fork")
truncated, ended, results = context.Event(), context.Event(), context.Queue()
listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
addresses = [f"127.0.0.1:{each.getsockname()[1]}" for each in listeners]
for each in listeners:
    each.close()
for own in addresses:
    context.Process(target=serve, args=[own], daemon=True).start()
first_terms, last_terms, values = zip(*(results.get() for _ in addresses))
print(f"truncated={truncated.is_set()} terms={len({*first_terms, *last_terms})} counters_agree={len(set(values)) == 1}")
END
grep -qxF "truncated=True terms=1 counters_agree=True" seen
