"""Trains with Lightning. Without a launcher, Lightning alone takes the same batches in one process."""

import os
import sys

import faults
import lightning
import torch
import torchmetrics
from lightning.pytorch.callbacks import EarlyStopping, ModelCheckpoint
from lockstep.lightning import ElasticStrategy
from torch.utils.data import DataLoader

is_rank = "RANK" in os.environ
is_manual = sys.argv[1] == "manual"


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 1)
        self.mean = torchmetrics.MeanMetric()
        self.automatic_optimization = not is_manual

    def training_step(self, batch):
        faults.die({1: 0, 8: 2}.get(self.global_step))
        loss = (self.layer(batch) - 1).square().mean()
        self.log("loss", loss, on_epoch=True, sync_dist=True)
        self.mean(loss)
        self.log("mean", self.mean, on_epoch=True)
        if is_manual:
            self.optimizers().zero_grad()
            self.manual_backward(loss)
            self.optimizers().step()
        return loss

    def validation_step(self, batch):
        faults.die(1 if self.global_step >= 4 else None)
        self.log("error", (self.layer(batch) - 1).square().sum(), sync_dist=True, reduce_fx="sum")

    def on_train_batch_end(self, *_):
        if self.global_step in (3, 6, 10):
            faults.wait_for_return()

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), lr=0.05, momentum=0.9)
        return [optimizer], [torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.5)]


torch.manual_seed(0)
data = torch.randn(48, 4)
model = Model()
checkpoints = ModelCheckpoint(monitor="error", save_top_k=-1)
trainer = lightning.Trainer(
    strategy=ElasticStrategy(drop_batches=is_manual) if is_rank else "auto",
    accelerator="cpu",
    max_epochs=3,
    accumulate_grad_batches=1 if is_manual else 2 if is_rank else 6,
    gradient_clip_val=None if is_manual else 1.0,
    callbacks=[checkpoints, EarlyStopping("error")],
    default_root_dir="ranks" if is_rank else "alone",
    log_every_n_steps=1,
)
trainer.fit(model, DataLoader(data, batch_size=4 if is_manual else 2), DataLoader(data, batch_size=5))
faults.report(model, errors=list(checkpoints.best_k_models.values()))
