"""Trains with Trainer, Lightning and FSDP2 on the plain backend. At the end a rank dies, and FSDP2 raises on the other rank."""

import os
import sys

import lightning
import pytest
import torch
import torch.distributed as dist
import transformers
from torch.distributed.fsdp import fully_shard

backend = sys.argv[1]
rank = int(os.environ["RANK"])
torch.manual_seed(0)
data = [{"inputs": each} for each in torch.randn(32, 4)]


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 2)

    def forward(self, inputs):
        return {"loss": self.layer(inputs).square().mean()}

    def training_step(self, batch):
        return self(**batch)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)


model = Model()
arguments = transformers.TrainingArguments(ddp_backend=backend, use_cpu=backend == "gloo", learning_rate=0.1, save_strategy="no")
transformers.Trainer(model, arguments, train_dataset=data).train()
assert dist.get_backend() == backend
strategy = lightning.pytorch.strategies.DDPStrategy(process_group_backend=backend)
lightning.Trainer(strategy=strategy, devices=2, max_epochs=1, barebones=True).fit(model, torch.utils.data.DataLoader(data, 4))
layer = fully_shard(model.layer)
layer(data[rank]["inputs"]).square().sum().backward()
torch.save([layer.weight.full_tensor(), layer.weight.grad.full_tensor()], f"{backend}-{rank}.pt")
dist.barrier()
if rank == 1:
    os._exit(0)
with pytest.raises(Exception, match=r"lost|peer"):
    layer(data[0]["inputs"])
os._exit(0)
