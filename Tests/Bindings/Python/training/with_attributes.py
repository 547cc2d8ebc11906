"""Trains with plain attributes that change with the steps. With the argument "kill", the ranks 0 and 1 die in turn."""

import collections
import sys
import types
from pathlib import Path

import faults
import lightning
import torch
from lockstep.lightning import ElasticStrategy
from torch.utils.data import DataLoader

fate = sys.argv[1]
Position = collections.namedtuple("Position", "step")


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 1)
        self.dropout = torch.nn.Dropout(0.5)
        self.schedule = types.SimpleNamespace(target=torch.zeros(1), folder=Path("out"), dtype=torch.float32, device=self.device)
        self.count = 0
        self.last_loss = 0.0
        self.own_rank = faults.RANK
        self.template = torch.empty(3, device="meta")
        self.counts = collections.defaultdict(int)
        self.by_lambda = collections.defaultdict(lambda: 1)
        self.position = Position(0)
        self.hparams.betas = [0]
        self.shared = {"steps": []}
        self.count_steps = self.shared["steps"].__len__
        self.first = [0]
        self.latest = self.first

    def training_step(self, batch):
        faults.die({2: 0, 6: 1}.get(self.global_step) if fate == "kill" else None)
        self.count += 1
        loss = (self.layer(self.dropout(batch)) - self.schedule.target - self.count / 10).square().mean()
        self.last_loss = loss.item()
        return loss

    def on_train_batch_end(self, *_):
        self.schedule.target += 0.1
        self.counts["batches"] += 1
        self.by_lambda["batches"] += 1
        self.position = Position(self.position.step + 1)
        self.hparams.betas = [self.hparams.betas[0] + 1]
        self.shared["steps"].append(self.global_step)
        self.latest = [self.latest[0] + 1]
        if self.global_step in (4, 8):
            faults.wait_for_return()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.05)


class Annealing(lightning.Callback):
    def __init__(self):
        self.factors = [1.0]

    def on_train_batch_end(self, trainer, module, *_):
        self.factors.append(self.factors[-1] * 0.99)
        module.dropout.p *= self.factors[-1]


torch.manual_seed(0)
model = Model()
trainer = lightning.Trainer(strategy=ElasticStrategy(), max_epochs=2, accumulate_grad_batches=2, callbacks=[Annealing()], logger=False)
trainer.fit(model, DataLoader(torch.randn(72, 4), batch_size=2))
containers = [dict(model.counts), model.position.step, model.hparams.betas, model.count_steps(), model.first, model.latest]
torch.save([model.state_dict(), model.count, model.dropout.p, model.own_rank, containers], f"{fate}-{faults.RANK}.pt")
