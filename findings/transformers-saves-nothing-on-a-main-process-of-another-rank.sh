#!/usr/bin/env bash
# `save_pretrained(is_main_process=True)` writes no weights, and raises no error, on a process whose rank is not 0.
#
# Our guess was that this argument alone decides who writes, so that another rank can take over from a dead rank 0.
# Seen with transformers 5.27.1 and torch 2.16.0.
#
# Output seen:
#     rank 0 has written weights: True
#     rank 1 has written weights: False
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv tools
tools/bin/pip install --quiet --no-compile torch==2.16.0 transformers==5.27.1
cat >rank.py <<'END'
import os, torch.distributed as dist, transformers

dist.init_process_group("gloo")
folder = f"rank {dist.get_rank()}"
transformers.GPT2Model(transformers.GPT2Config(n_embd=4, n_layer=1, n_head=1)).save_pretrained(folder, is_main_process=True)
os.write(1, f"{folder} has written weights: {os.path.exists(folder + '/model.safetensors')}\n".encode())
dist.destroy_process_group()
END
tools/bin/torchrun --standalone --nproc-per-node=2 rank.py 2>/dev/null | sort | tee seen
[ "$(awk '{print $NF}' seen | xargs)" = "True False" ]
