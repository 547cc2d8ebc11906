"""Serves the pipeline, asks it many questions while a worker is killed, and compares the answers with those of one process."""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

import lockstep
from questions import requests
from retrieval import answer

ROUNDS = 10


def workers_of(stage, process):
    """Returns the IDs of a stage's workers among the descendants of a process."""
    children = map(int, Path(f"/proc/{process}/task/{process}/children").read_text().split())
    is_worker = Path(f"/proc/{process}/comm").read_text().strip() == f"w:{stage}"
    return [process] * is_worker + [worker for child in children for worker in workers_of(stage, child)]


async def ask(cluster, server):
    async with await lockstep.connect_async(cluster) as client:
        remote = client.pipeline(answer).within(120)
        tasks = [asyncio.create_task(remote(*request)) for request in requests() * ROUNDS]
        await tasks[0]
        for worker in workers_of("Recognize", server):
            os.kill(worker, signal.SIGKILL)
        return await asyncio.gather(*tasks)


# This also downloads the models and builds the index, with all cores.
expected = [answer(*request) for request in requests()]
command = [sys.executable, "-m", "lockstep", "serve", Path(__file__).with_name("retrieval.py"), "--no-http"]
cluster = f"retrieval-{os.getpid()}"
with subprocess.Popen(command, env=os.environ | {"LOCKSTEP_CLUSTER": cluster}, stdout=subprocess.PIPE, text=True) as server:
    try:
        print(server.stdout.readline() or sys.exit("The pipeline has not started."))
        answers = asyncio.run(ask(cluster, server.pid))
    finally:
        server.terminate()
for (question, _), found in zip(requests(), answers, strict=False):
    print(f"[{found['seen']}] {question}\n    {found['answer']}")
if answers != expected * ROUNDS:
    sys.exit("The answers differ from those of one process.")
print(f"\nAll {len(answers)} answers equal those of one process, although the workers of a stage were killed.")
