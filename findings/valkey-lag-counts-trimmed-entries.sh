#!/usr/bin/env bash
# Valkey's XINFO GROUPS gives a consumer group a lag of 9 in a stream that has no entries.
#
# The guess was that the lag is the number of entries that the group can still read, or nil. Seen with Valkey 9.1.0: the lag includes
# the entries that XTRIM has removed, and reading does not lower it. Valkey's own tests expect trimmed entries to count.
#
# Output seen:
#     entries: 0, lag: 9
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
for id in $(seq 10); do ask XADD stream "$id" a b >/dev/null; done
ask XGROUP CREATE stream group 0 >/dev/null
ask XREADGROUP GROUP group reader COUNT 1 STREAMS stream ">" >/dev/null
ask XTRIM stream MAXLEN 0 >/dev/null
ask XREADGROUP GROUP group reader STREAMS stream ">" >/dev/null
entries=$(ask XLEN stream)
lag=$(ask XINFO GROUPS stream | awk '{ print $NF }')
echo "entries: $entries, lag: $lag"
[ "$entries" = 0 ] && [ "$lag" = 9 ]
