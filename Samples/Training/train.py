"""Trains with three ranks, kills some of them, starts them again, and plots the loss."""

import argparse
import json
import os
import queue
import subprocess
import sys
import threading
from pathlib import Path

from matplotlib.figure import Figure
from tqdm import tqdm

RANKS = 3

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--kills", type=int, default=1, help="the number of kills (default: 1)")
parser.add_argument("--steps", type=int, help="the number of steps (default: 3,000 for each kill)")
parser.add_argument("--plot", default="loss.png", help="the file for the plot (default: loss.png)")
options = parser.parse_args()
steps = options.steps or 3000 * max(1, options.kills)
reports: queue.Queue[tuple[int, dict]] = queue.Queue()


def start(rank: int) -> subprocess.Popen:
    command = [sys.executable, Path(__file__).with_name("rank.py"), f"digits-{os.getpid()}", str(steps)]
    process = subprocess.Popen(command, env=os.environ | {"RANK": str(rank), "WORLD_SIZE": str(RANKS)}, stdout=subprocess.PIPE)

    def read() -> None:
        for line in process.stdout:
            reports.put((rank, json.loads(line)))

    threading.Thread(target=read, daemon=True).start()
    return process


ranks = [start(rank) for rank in range(RANKS)]
history, results, kills, complete_steps = [], {}, 0, 0
try:
    with tqdm(total=steps, unit="step", disable=None) as bar:
        while len(results) < RANKS:
            rank, report = reports.get(timeout=120)
            if "accuracy" in report:
                results[rank] = report
            elif report["step"] > len(history):
                if history and report["ranks"] > history[-1]["ranks"]:
                    bar.write(f"Step {report['step']}: the rank is back, with the weights and the momentum of the others.")
                history.append(report)
                bar.set_postfix(loss=f"{report['loss']:.3f}", ranks=report["ranks"], refresh=False)
                bar.update()
                complete_steps = complete_steps + 1 if report["ranks"] == RANKS else 0
                if complete_steps == 100 and kills < options.kills:
                    victim, kills = kills % RANKS, kills + 1
                    ranks[victim].kill()
                    ranks[victim].wait()
                    ranks[victim] = start(victim)
                    bar.write(f"Step {report['step']}: rank {victim} is killed, and starts again.")
    for process in ranks:
        process.wait(30)
except queue.Empty:
    sys.exit("A rank has been silent for two minutes. If the training has ended before that rank was back, raise --steps.")
finally:
    for process in ranks:
        process.kill()

figure = Figure(figsize=(8, 3.5), layout="constrained")
axes = figure.add_subplot(xlabel="step", ylabel="loss", yscale="log", title="Training goes on while a rank is down")
axes.plot([each["loss"] for each in history], linewidth=0.6, label="average loss of the live ranks")
missing = [each["ranks"] < RANKS for each in history]
axes.fill_between(range(steps), 0, 1, where=missing, transform=axes.get_xaxis_transform(), color="C1", alpha=0.2, label="a rank is down")
axes.legend()
figure.savefig(options.plot)

for rank, result in sorted(results.items()):
    print(f"Rank {rank} reads {result['accuracy']:.1%} of the unseen digits. The hash of its weights is {result['weights']}.")
if len({result["weights"] for result in results.values()}) > 1 or results[0]["accuracy"] < 0.95 or kills < options.kills:
    sys.exit("The weights differ, the model has not learned, or the training has ended before the last kill.")
print(f"All ranks have the same bits. {options.plot} shows the loss.")
