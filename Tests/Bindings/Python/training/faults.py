"""Kills each rank of a program in turn, and lets the training wait for its return. The programs run in a folder of their own."""

import os
import signal
import time
from pathlib import Path

import torch
from lockstep.torch._job import Job

RANK = int(os.environ.get("RANK", "0"))


def die(rank):
    """Kills a rank, unless it has been restarted."""
    if rank == RANK and os.environ.get("TORCHELASTIC_RESTART_COUNT") == "0":
        os.kill(os.getpid(), signal.SIGKILL)


def wait_for_return():
    """Returns when the next step will have all ranks."""
    while (job := Job.present) and sum(job._member.census(f"live-{job._identity}")) < job.size:
        time.sleep(0.05)


def report(module, **facts):
    torch.save({"weights": module.state_dict(), **facts}, Path(f"rank-{RANK}.pt" if "RANK" in os.environ else "reference.pt"))
