"""Trains a LoRA adapter with a trainer of TRL. With the argument "kill", rank 1 dies, and counts the bytes of its admission."""

import dataclasses
import sys
from pathlib import Path

import datasets
import faults
import lockstep.transformers
import peft
import torch
import transformers
import trl
from lockstep.torch import _replica

method, fate = sys.argv[1:]
received = []


@dataclasses.dataclass
class Arguments(lockstep.transformers.TrainingArguments, getattr(trl, f"{method}Config")):
    pass


class Trainer(lockstep.transformers.Trainer, getattr(trl, f"{method}Trainer")):
    pass


class Death(transformers.TrainerCallback):
    def on_step_end(self, arguments, state, control, **_):
        faults.die(1 if fate == "kill" and state.global_step == 2 else None)
        if state.global_step == 3:
            faults.wait_for_return()


class CountingTeam:
    """Counts the bytes that this rank receives through a team."""

    def __init__(self, team):
        self._team = team

    def __getattr__(self, name):
        return getattr(self._team, name)

    def all_gather(self, piece):
        return self._count(self._team.all_gather(piece))

    def all_to_all(self, piece, rows):
        return self._count(self._team.all_to_all(piece, rows))

    def _count(self, result):
        received.extend(each.nbytes for each in result.value)
        return result


transfer = _replica.transfer
_replica.transfer = lambda team, *arguments: transfer(CountingTeam(team), *arguments)

torch.manual_seed(0)
tokenizer = transformers.AutoTokenizer.from_pretrained("distilbert/distilgpt2", pad_token="<|endoftext|>")
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(n_positions=32, n_embd=64, n_layer=1, n_head=2))
texts = [{"prompt": f"Twice {number} is", "chosen": f" {2 * number}", "rejected": f" {number + 1}"} for number in range(24)]
if method == "SFT":
    texts = [{"text": each["prompt"] + each["chosen"]} for each in texts]
# With this epsilon, Adam does not magnify the noise of rounding.
options = {"per_device_train_batch_size": 2, "learning_rate": 0.01, "adam_epsilon": 0.1, "num_train_epochs": 1, "save_strategy": "no"}
trainer = Trainer(
    peft.get_peft_model(model, peft.LoraConfig(r=32, target_modules=["c_attn"], fan_in_fan_out=True)),
    args=Arguments(fate, use_cpu=True, bf16=False, **options),
    train_dataset=datasets.Dataset.from_list(texts),
    processing_class=tokenizer,
    callbacks=[Death()],
)
trainer.train()
adapter = [each.detach() for each in trainer.model.parameters() if each.requires_grad]
torch.save(adapter, f"{fate}-{faults.RANK}.pt")
if faults.RANK == 1:
    moments = [tensor for each in trainer.optimizer.state.values() for tensor in each.values()]
    frozen = [each for each in trainer.model.parameters() if not each.requires_grad]
    sizes = [sum(each.nbytes for each in tensors) for tensors in (adapter + moments, frozen)]
    Path(f"{fate}-bytes").write_text(f"{sum(received)} {sizes[0]} {sizes[1]}")
