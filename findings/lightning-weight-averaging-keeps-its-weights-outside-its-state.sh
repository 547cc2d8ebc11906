#!/usr/bin/env bash
# The `state_dict()` of Lightning's `WeightAveraging` has no weights. The callback instead swaps its average into a checkpoint's
# "state_dict", and moves the trained weights to "current_model_state".
#
# Our guess was that a callback's `state_dict()` is all that another process needs to go on. Seen with lightning 2.6.6 and torch 2.16.0.
#
# Output seen:
#     ['latest_update_step'] state_dict=-2.0 current_model_state=-3.0
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv tools
tools/bin/pip install --quiet --no-compile lightning==2.6.6 torch==2.16.0
tools/bin/python - <<'END' | tee seen
import lightning, torch

class Descent(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(()))

    def training_step(self, batch):
        return self.weight * 1

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=1)

callback = lightning.pytorch.callbacks.WeightAveraging()
trainer = lightning.Trainer(max_epochs=1, callbacks=[callback], logger=False, enable_progress_bar=False, enable_model_summary=False)
trainer.fit(Descent(), torch.utils.data.DataLoader(range(3)))
saved = torch.load(trainer.checkpoint_callback.best_model_path)
print(list(callback.state_dict()), *(f"{part}={saved[part]['weight']}" for part in ("state_dict", "current_model_state")))
END
grep -qxF "['latest_update_step'] state_dict=-2.0 current_model_state=-3.0" seen
