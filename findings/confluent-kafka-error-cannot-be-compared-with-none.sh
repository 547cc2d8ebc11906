#!/usr/bin/env bash
# A `KafkaError` of confluent-kafka raises an error when it is compared with None.
#
# A delivery callback gets None or such an error. A test of ours assumed that `outcomes.count(None)` counts the delivered records, and that
# worked until the first delivery failed. Seen with confluent-kafka 2.16.2 on Python 3.11. Compare by `is None` instead.
#
# Output seen:
#     == raises TypeError
#     count raises SystemError
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m pip install --quiet --target "$work" confluent-kafka==2.16.2 2>/dev/null
PYTHONPATH=$work python3 - <<'END' | tee "$work/seen"
from confluent_kafka import KafkaError

error = KafkaError(KafkaError._MSG_TIMED_OUT)
for name, compare in [("==", lambda: error == None), ("count", lambda: [None, error].count(None))]:
    try:
        print(name, "returns", compare())
    except Exception as raised:
        print(name, "raises", type(raised).__name__)
END
[ "$(cat "$work/seen")" = $'== raises TypeError\ncount raises SystemError' ]
