#!/usr/bin/env bash
# After `torchrun --max-restarts` has restarted the ranks, their store still has the keys of the attempt before.
#
# Our guess was that each attempt begins with an empty store. But gloo's addresses of the dead ranks are still there.
# Seen with torch 2.16.0.
#
# Output seen:
#     TORCH_DISABLE_SHARE_RDZV_TCP_STORE=0: the second attempt finds the keys of the first: True
#     TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1: the second attempt finds the keys of the first: False
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv tools
tools/bin/pip install --quiet --no-compile torch==2.16.0
cat >rank.py <<'END'
import os, sys, torch.distributed as dist

if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    dist.init_process_group("gloo")
    sys.exit(1)
store, _, _ = next(dist.rendezvous("env://"))
print("the second attempt finds the keys of the first:", any("default_pg" in key for key in store.list_keys()))
END
for setting in TORCH_DISABLE_SHARE_RDZV_TCP_STORE={0,1}; do
    echo "$setting: $(env "$setting" tools/bin/torchrun --standalone --max-restarts=1 rank.py 2>/dev/null)"
done | tee seen
[ "$(awk '{print $NF}' seen | xargs)" = "True False" ]
