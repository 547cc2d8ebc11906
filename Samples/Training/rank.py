"""One rank of the training. It reads handwritten digits, and reports each step as a line of JSON."""

import hashlib
import json
import sys

import lockstep.torch
import torch
import torch.distributed as dist
from sklearn.datasets import load_digits
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

job, steps = sys.argv[1], int(sys.argv[2])
torch.set_num_threads(1)

digits = load_digits()
images, labels = torch.tensor(digits.images, dtype=torch.float32).unsqueeze(1) / 16, torch.tensor(digits.target)
order = torch.randperm(len(labels), generator=torch.Generator().manual_seed(0))
training, test = order[:1500], order[1500:]

dist.init_process_group("lockstep", init_method=f"lockstep://{job}")
network = nn.Sequential(
    *(nn.Conv2d(1, 16, 3, padding=1), nn.BatchNorm2d(16), nn.ReLU()),
    *(nn.Conv2d(16, 32, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2)),
    *(nn.Flatten(), nn.Linear(512, 10)),
)
optimizer = torch.optim.SGD(network.parameters(), lr=0.002, momentum=0.9)

loader = DataLoader(TensorDataset(images[training], labels[training]), batch_size=25, shuffle=True)
model = lockstep.torch.ElasticDDP(network, optimizer, sampler=lockstep.torch.ElasticSampler(loader))

# A restarted rank begins at the present step, with the state of the other ranks.
for step in model.steps(steps):
    optimizer.zero_grad()
    # This loop has one batch, unless this rank stands in for a dead rank.
    for inputs, targets in model.batches():
        loss = nn.functional.cross_entropy(model(inputs), targets)
        loss.backward()
    optimizer.step()
    dist.all_reduce(loss := loss.detach(), dist.ReduceOp.AVG)
    print(json.dumps({"step": step + 1, "loss": loss.item(), "ranks": len(model.contributors)}), flush=True)

with torch.no_grad():
    accuracy = (network.eval()(images[test]).argmax(1) == labels[test]).float().mean().item()
weights = hashlib.sha256(b"".join(each.numpy().tobytes() for each in network.state_dict().values())).hexdigest()
print(json.dumps({"accuracy": accuracy, "weights": weights[:16]}), flush=True)
dist.destroy_process_group()
