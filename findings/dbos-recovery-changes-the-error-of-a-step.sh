#!/usr/bin/env bash
# After a recovery, a DBOS step raises another error than in the first run, if the error's class builds its message in `__init__`.
#
# We expected a replay to take the same `except` branch with the same text. DBOS stores the error with pickle, which calls the class with the
# finished message. So a class with one parameter wraps its message twice, and a class with two raises TypeError in the workflow. Nothing warns in
# the first run. Seen with dbos 3.4.0 on SQLite and Python 3.11. Pass the parameters unchanged to `Exception.__init__`, and format them in `__str__`.
#
# Output seen:
#     first: Declined(card 42 declined), Short(7 of 9)
#     recovery: Declined(card card 42 declined declined), TypeError
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --quiet --target packages dbos==3.4.0 2>/dev/null
cat >run.py <<'END'
import os
import queue
import sys

from dbos import DBOS

reports = queue.Queue()


class Declined(Exception):
    def __init__(self, card):
        super().__init__(f"card {card} declined")


class Short(Exception):
    def __init__(self, present, needed):
        super().__init__(f"{present} of {needed}")


@DBOS.step()
def attempt(number):
    raise [Declined(42), Short(7, 9)][number]


@DBOS.workflow()
def order():
    seen = []
    for number in range(2):
        try:
            attempt(number)
        except (Declined, Short) as error:
            seen.append(f"{type(error).__name__}({error})")
        except TypeError:
            seen.append("TypeError")
    reports.put(", ".join(seen))
    DBOS.sleep(60)


DBOS(config={"name": "orders", "system_database_url": "sqlite:///db", "application_version": "1", "log_level": "WARNING"})
DBOS.launch()
if sys.argv[1] == "first":
    DBOS.start_workflow(order)
print(f"{sys.argv[1]}: {reports.get(timeout=30)}", flush=True)
# Leaves without waiting for the workflow.
os._exit(0)
END
for run in first recovery; do PYTHONPATH=packages python3 run.py $run; done | tee seen
[ "$(cat seen)" = $'first: Declined(card 42 declined), Short(7 of 9)\nrecovery: Declined(card card 42 declined declined), TypeError' ]
