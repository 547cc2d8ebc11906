#!/usr/bin/env bash
# A client that is blocked in Valkey's BLPOP gets WRONGTYPE, and not its element, if an earlier key of the command has become a string.
#
# The guess was that the client gets the element, because the string itself does not end the wait. Seen with Valkey 9.1.0: the push
# ends the wait with an error, and the element stays in its list.
#
# Output seen:
#     after SET: blocked_clients:1
#     after RPUSH: WRONGTYPE, and the list has 1 element
#
# Ends with 0 as long as this is so. It needs micromamba.
set -euo pipefail
work=$(mktemp -d)
micromamba create --quiet --yes --prefix "$work/valkey" --channel conda-forge valkey-server=9.1.0 >/dev/null
"$work/valkey/bin/valkey-server" --port 0 --unixsocket "$work/socket" --save "" >/dev/null &
server=$!
trap 'kill "$server"; rm -rf "$work"' EXIT
until [ -S "$work/socket" ]; do sleep 0.1; done
ask() { "$work/valkey/bin/valkey-cli" -s "$work/socket" "$@"; }
blocked() { ask INFO clients | grep -o '^blocked_clients:[0-9]*'; }
"$work/valkey/bin/valkey-server" --version
ask BLPOP first second 20 >"$work/reply" &
client=$!
for _ in {1..100}; do [ "$(blocked)" = blocked_clients:1 ] && break || sleep 0.1; done
ask SET first text >/dev/null
waiting=$(blocked)
ask RPUSH second element >/dev/null
wait "$client"
read -r reply _ <"$work/reply"
length=$(ask LLEN second)
echo "after SET: $waiting"
echo "after RPUSH: $reply, and the list has $length element"
[ "$waiting" = blocked_clients:1 ] && [ "$reply" = WRONGTYPE ] && [ "$length" = 1 ]
