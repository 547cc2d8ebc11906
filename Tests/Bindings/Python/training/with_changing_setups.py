"""Trains with a setup that changes with the steps, and with random numbers. With the argument "kill", rank 0 dies in the second epoch."""

import sys
import time

import faults
import lightning
import lockstep.lightning
import lockstep.torch
import lockstep.transformers
import pytest
import torch
import transformers
from lightning.pytorch import callbacks, loggers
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


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.backbone = torch.nn.Linear(4, 4)
        self.head = torch.nn.Sequential(torch.nn.Dropout(), torch.nn.Linear(4, 1))
        self.target = 0

    def forward(self, inputs):
        return {"loss": (self.head(self.backbone(inputs)) - self.target).square().mean()}

    def training_step(self, batch):
        self.log("target", float(self.target))
        return self(batch)

    def on_train_epoch_start(self):
        self.target = self.current_epoch

    def on_train_batch_end(self, *_):
        end_step(self.global_step)

    def train_dataloader(self):
        return DataLoader(data[: 40 if self.current_epoch == 0 else 48] + self.current_epoch, 4, num_workers=1, collate_fn=add_noise)

    def configure_optimizers(self):
        return torch.optim.SGD([each for each in self.parameters() if each.requires_grad], lr=0.01, momentum=0.5)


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
if setup == "lightning":
    lightning.Trainer(
        strategy=lockstep.lightning.ElasticStrategy(),
        max_epochs=3,
        reload_dataloaders_every_n_epochs=1,
        callbacks=[callbacks.BackboneFinetuning(1), callbacks.EMAWeightAveraging(decay=0.9)],
        logger=loggers.CSVLogger(fate, flush_logs_every_n_steps=1),
        log_every_n_steps=1,
    ).fit(model)
elif setup == "trainer":
    arguments = lockstep.transformers.TrainingArguments(fate, use_cpu=True, max_steps=20, per_device_train_batch_size=1, learning_rate=0.1)
    with pytest.raises(TypeError, match="need its Trainer"):
        transformers.Trainer(model, arguments)
    assert lockstep.transformers.Trainer(model, arguments, train_dataset=SlowStream(), callbacks=[Freezer()]).train().global_step == 16
else:
    torch.distributed.init_process_group("lockstep")
    optimizer = model.configure_optimizers()
    elastic = lockstep.torch.ElasticDDP(model, optimizer, sampler=lockstep.torch.ElasticSampler(model.train_dataloader()))
    for step in elastic.steps(16):
        for batch in elastic.batches():
            elastic(batch)["loss"].backward()
        if step % 4 == 3:
            optimizer.step()
            optimizer.zero_grad()
        end_step(step)
torch.save(model.state_dict(), f"{fate}-{faults.RANK}.pt")
