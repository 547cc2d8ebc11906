"""Fine-tunes a language model. Without a launcher, Hugging Face's own Trainer takes the same batches in one process."""

import os
import sys

import faults
import lockstep.transformers
import torch
import transformers

is_rank = "RANK" in os.environ
library = lockstep.transformers if is_rank else transformers
name, loss = sys.argv[1:]
without_dropout = {"resid_pdrop": 0, "embd_pdrop": 0, "attn_pdrop": 0}
torch.manual_seed(0)
if name == "tiny":
    model = transformers.GPT2LMHeadModel(transformers.GPT2Config(vocab_size=50, n_embd=16, n_layer=1, n_head=2, **without_dropout))
else:
    model = transformers.AutoModelForCausalLM.from_pretrained(name, **without_dropout)
# The samples have different numbers of labels, and the last step of an epoch has fewer batches than ranks.
data = [{"input_ids": ids, "labels": ids.masked_fill(torch.arange(8) > 1 + ids[0] % 7, -100)} for ids in torch.randint(50, (39, 8))]


class Trainer(library.Trainer):
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        faults.die({5: 2}.get(self.state.global_step) if model.training else 1)
        return super().compute_loss(model, inputs, return_outputs, num_items_in_batch)

    def _save_optimizer_and_scheduler(self, folder):
        faults.die(0)
        super()._save_optimizer_and_scheduler(folder)


class Patience(transformers.TrainerCallback):
    def on_step_end(self, arguments, state, control, **_):
        control.should_save = state.global_step in (1, 8)
        if state.global_step in (2, 4, 7):
            faults.wait_for_return()


arguments = library.TrainingArguments(
    "ranks" if is_rank else "alone",
    use_cpu=True,
    num_train_epochs=2,
    per_device_train_batch_size=2,
    per_device_eval_batch_size=2,
    gradient_accumulation_steps=2 if is_rank else 6,
    # With these, Adam does not hide gradients that are too large, and does not magnify the noise of rounding.
    adam_epsilon=0.1,
    max_grad_norm=0,
    learning_rate=1e-2 if name == "tiny" else 1e-3,
    logging_steps=1,
    eval_strategy="steps",
    eval_steps=3,
    include_num_input_tokens_seen="all",
)
trainer = Trainer(model, arguments, train_dataset=data, eval_dataset=data[:9], callbacks=[Patience()])
trainer.model_accepts_loss_kwargs = loss == "by token"
trainer.train()
logged = ("loss", "grad_norm", "eval_loss", "num_input_tokens_seen", "train_loss")
faults.report(model, logs=[{key: float(each[key]) for key in logged if key in each} for each in trainer.state.log_history])
