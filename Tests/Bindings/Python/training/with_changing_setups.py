"""Trains with a setup that changes with the steps, and with random numbers. With the argument "kill", rank 0 dies in the second epoch."""

import sys
import time

import faults
import lockstep.torch
import lockstep.transformers
import pytest
import torch
import transformers
from torch.utils.data import DataLoader, IterableDataset, default_collate

setup, fate = sys.argv[1:]
torch.manual_seed(0)
data = torch.randn(48, 4)


def end_step(step):
    faults.die(0 if step == 8 and fate == "kill" else None)
    if step in (9, 11, 13):
        faults.wait_for_return()


def add_noise(samples):
    return default_collate(samples) + torch.rand(4)


class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.backbone = torch.nn.Linear(4, 4)
        self.head = torch.nn.Sequential(torch.nn.Dropout(), torch.nn.Linear(4, 1))

    def forward(self, inputs):
        return {"loss": self.head(self.backbone(inputs)).square().mean()}


class SlowStream(IterableDataset):
    def __iter__(self):
        for inputs in data:
            time.sleep(0.08)
            yield {"inputs": inputs}


class Freezer(transformers.TrainerCallback):
    def on_step_end(self, arguments, state, control, **_):
        if state.global_step == 3:
            model.backbone.requires_grad_(False)
        control.should_training_stop = state.global_step == 16 and faults.RANK == 1
        end_step(state.global_step)


model = Model()
if setup == "trainer":
    arguments = lockstep.transformers.TrainingArguments(fate, use_cpu=True, max_steps=20, per_device_train_batch_size=1, learning_rate=0.1)
    with pytest.raises(TypeError, match="need its Trainer"):
        transformers.Trainer(model, arguments)
    assert lockstep.transformers.Trainer(model, arguments, train_dataset=SlowStream(), callbacks=[Freezer()]).train().global_step == 16
else:
    torch.distributed.init_process_group("lockstep")
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.5)
    loader = DataLoader(data[:40], 4, num_workers=1, collate_fn=add_noise)
    elastic = lockstep.torch.ElasticDDP(model, optimizer, sampler=lockstep.torch.ElasticSampler(loader))
    for step in elastic.steps(16):
        for batch in elastic.batches():
            elastic(batch)["loss"].backward()
        if step % 4 == 3:
            optimizer.step()
            optimizer.zero_grad()
        end_step(step)
torch.save(model.state_dict(), f"{fate}-{faults.RANK}.pt")
