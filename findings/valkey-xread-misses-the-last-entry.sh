#!/usr/bin/env bash
# Valkey's XREAD with the ID + returns nothing from a stream that has entries, after its newest entry was deleted.
#
# The guess was that + reads the last entry that the stream has, as XREVRANGE with COUNT 1 does. Seen with Valkey 9.1.0: it reads only the
# entry with the last ID that was ever given out.
#
# Output seen:
#     before the deletion: stream 2-0 b 2
#     after it: nothing, though XREVRANGE has 1-0 a 1
#
# Ends with 0 as long as this is so. It needs micromamba.
set -euo pipefail
work=$(mktemp -d)
micromamba create --quiet --yes --prefix "$work/valkey" --channel conda-forge valkey-server=9.1.0 >/dev/null
"$work/valkey/bin/valkey-server" --port 0 --unixsocket "$work/socket" --save "" >/dev/null &
server=$!
trap 'kill "$server"; rm -rf "$work"' EXIT
until [ -S "$work/socket" ]; do sleep 0.1; done
ask() { "$work/valkey/bin/valkey-cli" -s "$work/socket" "$@" | xargs; }
"$work/valkey/bin/valkey-server" --version
ask XADD stream 1-0 a 1 >/dev/null
ask XADD stream 2-0 b 2 >/dev/null
before=$(ask XREAD STREAMS stream +)
ask XDEL stream 2-0 >/dev/null
after=$(ask XREAD STREAMS stream +)
last=$(ask XREVRANGE stream + - COUNT 1)
echo "before the deletion: $before"
echo "after it: ${after:-nothing}, though XREVRANGE has $last"
[ "$before" = "stream 2-0 b 2" ] && [ -z "$after" ] && [ "$last" = "1-0 a 1" ]
