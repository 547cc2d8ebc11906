#!/usr/bin/env bash
# Valkey's BITFIELD saturates a very negative number to the field's maximum.
#
# The guess was that with OVERFLOW SAT every number below the range of an i16 becomes -32768. Seen with Valkey 9.1.0: that holds for -2^62,
# but a number near -2^63 becomes 32767.
#
# Output seen:
#     -2^62 gives -32768
#     -2^63 + 1 gives 32767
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
saturate() { ask BITFIELD field OVERFLOW SAT SET i16 0 "$1" GET i16 0 | cut -d ' ' -f 2; }
far=$(saturate -4611686018427387904)
furthest=$(saturate -9223372036854775807)
echo "-2^62 gives $far"
echo "-2^63 + 1 gives $furthest"
[ "$far" = -32768 ] && [ "$furthest" = 32767 ]
