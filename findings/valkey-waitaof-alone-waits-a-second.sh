#!/usr/bin/env bash
# With `appendfsync always`, Valkey's WAITAOF takes a second to confirm a write on a replica, unless WAIT comes first.
#
# The guess was that WAITAOF makes WAIT needless, and takes about as long as the syncs. Seen with Valkey 9.1.0: WAITAOF alone returns
# once a second, and the two commands together return after milliseconds.
#
# Output seen:
#     five writes with WAITAOF: 4302 ms, with WAIT and WAITAOF: 49 ms
#
# Ends with 0 as long as this is so. It needs micromamba.
set -euo pipefail
work=$(mktemp -d)
micromamba create --quiet --yes --prefix "$work/valkey" --channel conda-forge valkey-server=9.1.0 >/dev/null
port=$((20000 + RANDOM % 1000))
servers=()
trap 'kill "${servers[@]}"; wait; rm -rf "$work"' EXIT
serve() {
    "$work/valkey/bin/valkey-server" --dir "$(mktemp -d -p "$work")" --bind 127.0.0.1 --save "" --appendonly yes --appendfsync always \
        --repl-diskless-sync-delay 0 "$@" >/dev/null &
    servers+=($!)
}
# Prints the milliseconds that five writes take, each sent in one pipeline with the given commands.
measure() {
    local start
    start=$(date +%s%3N)
    for _ in 1 2 3 4 5; do printf '%s\r\n' "SET a 1" "$@"; done | "$work/valkey/bin/valkey-cli" -p "$port" --pipe >/dev/null
    echo $(($(date +%s%3N) - start))
}
"$work/valkey/bin/valkey-server" --version
serve --port "$port"
serve --port $((port + 1)) --replicaof 127.0.0.1 "$port"
sleep 4
alone=$(measure "WAITAOF 1 1 5000")
both=$(measure "WAIT 1 5000" "WAITAOF 1 1 5000")
echo "five writes with WAITAOF: $alone ms, with WAIT and WAITAOF: $both ms"
[ "$alone" -gt 2000 ] && [ "$both" -lt 1000 ]
