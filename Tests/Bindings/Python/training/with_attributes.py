"""Trains with plain attributes that change with the steps. With the argument "kill", the ranks 0 and 1 die in turn."""

import sys
import types

import faults
import lightning
import torch
from lockstep.lightning import ElasticStrategy
from torch.utils.data import DataLoader

fate = sys.argv[1]


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 1)
        self.dropout = torch.nn.Dropout(0.5)
        self.schedule = types.SimpleNamespace(target=torch.zeros(1))
        self.count = 0
        self.last_loss = 0.0
        self.own_rank = faults.RANK

    def training_step(self, batch):
        faults.die({2: 0, 6: 1}.get(self.global_step) if fate == "kill" else None)
        self.count += 1
        loss = (self.layer(self.dropout(batch)) - self.schedule.target - self.count / 10).square().mean()
        self.last_loss = loss.item()
        return loss

    def on_train_batch_end(self, *_):
        self.schedule.target += 0.1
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
torch.save([model.state_dict(), model.count, model.dropout.p, model.own_rank], f"{fate}-{faults.RANK}.pt")
