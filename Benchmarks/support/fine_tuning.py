"""Fine-tunes with Trainer, and appends the rank, the step, the time and the memory to the file "steps" after each step."""

import os
import re
import signal
import sys
import time
from pathlib import Path

import lockstep.transformers
import torch
import transformers
from transformers import GPT2Config, GPT2LMHeadModel

system, size, steps, fatal_step = sys.argv[1:]
rank = int(os.environ["RANK"])
library = lockstep.transformers if system == "lockstep" else transformers


class Clock(transformers.TrainerCallback):
    def on_step_end(self, arguments, state, control, **_):
        peak = re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[1]
        with open("steps", "a") as file:
            print(rank, state.global_step, time.monotonic(), peak, file=file)
        if state.global_step == int(fatal_step) - 5:
            # The peak of the start would hide that of the admission.
            Path("/proc/self/clear_refs").write_text("5")
        if rank == 1 and state.global_step == int(fatal_step) and not Path("killed").exists():
            Path("killed").touch()
            os.kill(os.getpid(), signal.SIGKILL)


torch.manual_seed(0)
if size == "small":
    model = GPT2LMHeadModel(GPT2Config(vocab_size=1000, n_embd=128, n_layer=2, n_head=2, bos_token_id=0, eos_token_id=0))
else:
    model = GPT2LMHeadModel.from_pretrained("distilbert/distilgpt2")
arguments = library.TrainingArguments(
    "output",
    use_cpu=True,
    max_steps=int(steps),
    per_device_train_batch_size=4,
    save_steps=10,
    save_total_limit=1,
    ddp_find_unused_parameters=False,
    disable_tqdm=True,
)
data = [{"input_ids": ids, "labels": ids} for ids in torch.randint(1000, (1000, 32))]
library.Trainer(model, arguments, train_dataset=data, callbacks=[Clock()]).train(any(Path("output").glob("checkpoint-*")))
# The end of the interpreter is no part of the measurement.
os._exit(0)
