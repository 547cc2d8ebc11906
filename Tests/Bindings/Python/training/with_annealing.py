"""Lowers a temperature, which the model's `state_dict` lacks, after each step of Trainer or of a loop of its own.

Unless the fate is "calm", rank 0 dies in the second step. With "read later", the loss depends on the temperature only from the
second step after that rank's return.
"""

import sys
import types

import faults
import lockstep.torch
import torch

setup, fate = sys.argv[1:]


class Schedule:
    temperature = 1.0

    def state_dict(self):
        return self.temperature

    def load_state_dict(self, temperature):
        self.temperature = temperature


class Network(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(2, 1)
        self.register_buffer("passes", torch.tensor(0))

    def forward(self, inputs):
        self.passes += 1
        # The comparison must leave the batch as it was.
        inputs *= 2
        is_read = progress.step >= (4 if fate == "read later" else 0)
        return {"loss": (schedule.temperature if is_read else temperatures[progress.step]) * self.layer(inputs).square().mean()}


def begin_step(number):
    progress.step = number


def end_step():
    schedule.temperature *= 0.5
    if fate != "calm" and progress.step == 1:
        faults.die(0)
    if progress.step == 2:
        faults.wait_for_return()


torch.manual_seed(0)
network = Network()
schedule = Schedule()
temperatures = [0.5**step for step in range(6)]
progress = types.SimpleNamespace(step=0)
shared = [schedule] if fate == "declared" else []
optimizer = torch.optim.SGD(network.parameters(), lr=0.02)
data = [{"inputs": each} for each in torch.randn(12, 2)]
if setup == "loop":
    torch.distributed.init_process_group("lockstep")
    sampler = lockstep.torch.ElasticSampler(torch.utils.data.DataLoader(data))
    model = lockstep.torch.ElasticDDP(network, optimizer, *shared, sampler=sampler)
    for step in model.steps(6):
        begin_step(step)
        optimizer.zero_grad()
        for batch in model.batches():
            model(**batch)["loss"].backward()
        optimizer.step()
        end_step()
else:
    from lockstep.transformers import Trainer, TrainingArguments
    from transformers import TrainerCallback

    class Annealing(TrainerCallback):
        def on_step_begin(self, arguments, state, *_, **__):
            begin_step(state.global_step)

        def on_step_end(self, *_, **__):
            end_step()

    arguments = TrainingArguments(fate, use_cpu=True, num_train_epochs=1, per_device_train_batch_size=1, save_strategy="no")
    trainer = Trainer(network, arguments, train_dataset=data, optimizers=(optimizer, None), callbacks=[Annealing()])
    trainer.share(*shared)
    trainer.train()
if fate == "declared":
    # The oldest rank has trained on both batches of the step without rank 0. The comparisons have not counted.
    assert network.passes in (7, 8), network.passes
torch.save(network.layer.state_dict(), f"{fate}-{faults.RANK}.pt")
