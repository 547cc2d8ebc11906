"""The backend "lockstep" for `torch.distributed`, and data-parallel training that survives the death of a rank.

    torch.distributed.init_process_group("lockstep")
    model = lockstep.torch.ElasticDDP(network, optimizer)
    for step in model.steps(10_000):
        ...

`lockstep.transformers` has the same for Hugging Face's Trainer.
"""

import torch

if torch.__version__ < "2.14":
    raise ImportError(f"lockstep.torch needs PyTorch 2.14 or later, and this is {torch.__version__}. Upgrade PyTorch.")

from ._ddp import ElasticDDP
from ._registration import register
from ._replica import Stateful
from ._sampler import ElasticSampler

__all__ = ["ElasticDDP", "ElasticSampler", "Stateful", "register"]

register()
