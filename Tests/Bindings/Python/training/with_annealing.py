"""Lowers a temperature, which no `state_dict` has, after each step of Trainer or of a loop of its own."""

import sys

import faults
import lockstep.torch
import torch

setup, fate = sys.argv[1:]


class Hooked(torch.nn.Module):
    """Installs a hook in its first forward pass."""

    def __init__(self):
        super().__init__()
        self.inner = torch.nn.Identity()
        self.has_hook = False

    def forward(self, inputs):
        if not self.has_hook:
            self.inner.register_forward_hook(lambda _, __, output: output / 2)
            self.has_hook = True
        return self.inner(inputs)


class Cached(torch.nn.Module):
    """Fills a cache, which is too large to be plain, in its first forward pass."""

    length = 0

    def forward(self, inputs):
        if not self.length:
            self.length = 20_000
            self.factors = [2] * self.length
        return inputs * self.factors[-1]


class Network(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Sequential(torch.nn.Linear(2, 1), Hooked(), Cached())
        self.too_long_to_print = 10**5000
        self.temperature = 1.0
        self.rank = faults.RANK

    def forward(self, inputs):
        return {"loss": self.temperature * self.layer(inputs).square().mean()}


def end_step(number):
    network.temperature *= 1 - 0.05 * number
    if fate == "kill" and number == 2:
        faults.die(0)
    if number == 3:
        faults.wait_for_return()


torch.manual_seed(0)
network = Network()
optimizer = torch.optim.SGD(network.parameters(), lr=0.1)
data = [{"inputs": each} for each in torch.randn(12, 2)]
if setup == "loop":
    torch.distributed.init_process_group("lockstep")
    model = lockstep.torch.ElasticDDP(network, optimizer, sampler=lockstep.torch.ElasticSampler(torch.utils.data.DataLoader(data)))
    for step in model.steps(6):
        optimizer.zero_grad()
        for batch in model.batches():
            model(**batch)["loss"].backward()
        optimizer.step()
        end_step(step + 1)
else:
    from lockstep.transformers import Trainer, TrainingArguments
    from transformers import TrainerCallback

    class Annealing(TrainerCallback):
        steps = 0

        def on_step_end(self, *_, **__):
            self.steps += 1
            end_step(self.steps)

    arguments = TrainingArguments(fate, use_cpu=True, num_train_epochs=1, per_device_train_batch_size=1, save_strategy="no")
    Trainer(network, arguments, train_dataset=data, optimizers=(optimizer, None), callbacks=[Annealing()]).train()
torch.save([network.state_dict(), network.temperature, network.rank], f"{fate}-{faults.RANK}.pt")
