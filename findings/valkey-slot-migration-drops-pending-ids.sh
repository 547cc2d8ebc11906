#!/usr/bin/env bash
# Valkey's CLUSTER MIGRATESLOTS drops the pending IDs of a consumer group whose entries have been trimmed or deleted.
#
# The guess, with some doubt, was that a move keeps them, as MIGRATE does. Seen with Valkey 9.1.0: they vanish without an XACK,
# so XAUTOCLAIM no longer reports that these messages were lost.
#
# Output seen:
#     MIGRATE: 3 pending before, 3 after; XAUTOCLAIM ["0-0",["3-0"],["1-0","2-0"]]
#     MIGRATESLOTS: 3 pending before, 1 after; XAUTOCLAIM ["0-0",["3-0"],[]]
#
# Ends with 0 as long as this is so. It needs micromamba, and the ports 7391, 7392, 17391 and 17392.
set -euo pipefail
work=$(mktemp -d)
micromamba create --quiet --yes --prefix "$work/valkey" --channel conda-forge valkey-server=9.1.0 >/dev/null
from=7391 to=7392 servers=() left=()
for port in $from $to; do
    "$work/valkey/bin/valkey-server" --bind 127.0.0.1 --port $port --unixsocket "$work/$port" --dir "$work" --save "" \
        --cluster-enabled yes --cluster-config-file $port.conf >/dev/null &
    servers+=($!)
done
trap 'kill "${servers[@]}"; wait; rm -rf "$work"' EXIT
ask() { "$work/valkey/bin/valkey-cli" -s "$work/$1" "${@:2}"; }
tell() { ask "$@" >/dev/null; }
await() { for _ in {1..200}; do [[ $(ask "${@:2}" 2>&1) =~ $1 ]] && return || sleep 0.1; done; exit 2; }
pending() { ask "$1" XPENDING "$2" group | sed -n 1p; }
"$work/valkey/bin/valkey-server" --version
for port in $from $to; do await PONG $port PING; done
tell $from CLUSTER ADDSLOTSRANGE 0 16382
tell $to CLUSTER ADDSLOTS 16383
tell $from CLUSTER MEET 127.0.0.1 $to
for port in $from $to; do await state:ok $port CLUSTER INFO; done
target=$(ask $to CLUSTER MYID)
for key in MIGRATE MIGRATESLOTS; do
    for id in 1 2 3; do tell $from XADD $key $id field value; done
    tell $from XGROUP CREATE $key group 0
    tell $from XREADGROUP GROUP group worker STREAMS $key '>'
    tell $from XTRIM $key MINID 2
    tell $from XDEL $key 2
    before=$(pending $from $key)
    slot=$(ask $from CLUSTER KEYSLOT $key)
    if [ $key = MIGRATE ]; then
        tell $to CLUSTER SETSLOT "$slot" IMPORTING "$(ask $from CLUSTER MYID)"
        tell $from CLUSTER SETSLOT "$slot" MIGRATING "$target"
        tell $from MIGRATE 127.0.0.1 $to $key 0 5000
        for port in $to $from; do tell $port CLUSTER SETSLOT "$slot" NODE "$target"; done
    else
        tell $from CLUSTER MIGRATESLOTS SLOTSRANGE "$slot" "$slot" NODE "$target"
    fi
    await '^1$' $to EXISTS $key
    after=$(pending $to $key)
    left+=("$before/$after")
    echo "$key: $before pending before, $after after; XAUTOCLAIM $(ask $to --json XAUTOCLAIM $key group other 0 0 JUSTID)"
done
[ "${left[*]}" = "3/3 3/1" ]
