"""Trains two epochs in a loop of its own, with a checkpoint of all ranks at the end. Each weight counts the uses of one sample."""

import faults
import lockstep.torch
import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp

dist.init_process_group("lockstep")
pair = dist.new_group([0, 2])
network = torch.nn.Linear(31, 1, bias=False)
torch.nn.init.zeros_(network.weight)
optimizer = torch.optim.SGD(network.parameters(), lr=1)
loader = torch.utils.data.DataLoader(torch.eye(31), batch_size=2, shuffle=True, num_workers=faults.RANK % 2)
sampler = lockstep.torch.ElasticSampler(loader)
model = lockstep.torch.ElasticDDP(network, optimizer, sampler=sampler)

for step in model.steps(2 * len(sampler)):
    optimizer.zero_grad()
    for batch in model.batches():
        # The last step of an epoch has one batch, and the other steps have three.
        (-model(batch).sum() * (1 if len(batch) == 1 else 3)).backward()
        faults.die({1: 0, 4: 1, 8: 2}.get(step))
    optimizer.step()
    dist.all_reduce(average := torch.ones(1), dist.ReduceOp.AVG)
    assert average == 1
    if len(model.contributors) < 3:
        with pytest.raises(lockstep.ParticipantLost):
            dist.all_reduce(torch.ones(1))
    if step in (2, 6, 9):
        faults.wait_for_return()

dcp.save(network.state_dict(), checkpoint_id="checkpoint")
if faults.RANK != 1:
    dist.all_reduce(both := torch.ones(1), group=pair)
    assert both == 2
faults.report(network)
