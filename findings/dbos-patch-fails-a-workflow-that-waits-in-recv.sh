#!/usr/bin/env bash
# A `DBOS.patch` directly before `DBOS.recv` fails the workflows that wait in that `recv` during the upgrade.
#
# We expected False from `patch`, because the old release has passed that point. But a `recv` that waits has recorded only its deadline, under the
# following step number. So `patch` finds its own number free and returns True, and the shifted `recv` meets the deadline's record. A wait in
# `DBOS.sleep` is the control. Seen with dbos 3.4.0 on SQLite and Python 3.11.
#
# Output seen:
#     sleep: patch returns False, SUCCESS
#     recv: patch returns True, ERROR DBOSUnexpectedStepError
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --quiet --target packages dbos==3.4.0 2>/dev/null
cat >release.py <<'END'
import os
import sys
import time

from dbos import DBOS, SetWorkflowID

is_new = sys.argv[1] == "new"
waits = {"sleep": lambda: DBOS.sleep(5), "recv": lambda: DBOS.recv(timeout_seconds=5)}
answers = {}


@DBOS.workflow()
def order(wait):
    if is_new:
        answers[wait] = DBOS.patch("insurance")
    waits[wait]()


DBOS(config={"name": "orders", "system_database_url": "sqlite:///db", "application_version": "1", "log_level": "CRITICAL"})
DBOS.launch()
for wait in waits:
    if is_new:
        while (status := DBOS.get_workflow_status(wait)).status in ("PENDING", "ENQUEUED"):
            time.sleep(0.05)
        print(f"{wait}: patch returns {answers[wait]}, {status.status}", *[type(status.error).__name__] * bool(status.error), flush=True)
    else:
        with SetWorkflowID(wait):
            DBOS.start_workflow(order, wait)
        while not DBOS.list_workflow_steps(wait):
            time.sleep(0.05)
# Leaves without waiting for the workflows.
os._exit(0)
END
for release in old new; do PYTHONPATH=packages timeout 60 python3 release.py $release; done | tee seen
[ "$(cat seen)" = $'sleep: patch returns False, SUCCESS\nrecv: patch returns True, ERROR DBOSUnexpectedStepError' ]
