"""Runs the programs in `training` under `lockstep run`."""

import re
import sys
import textwrap
from pathlib import Path

import numpy
import pytest
from conftest import COMMAND

torch = pytest.importorskip("torch")
PROGRAMS = Path(__file__).with_name("training")


@pytest.fixture
def run(processes, tmp_path, monkeypatch):
    """Returns a function that runs a program in a new folder, and returns its exit code. Without ranks there is no launcher."""
    monkeypatch.chdir(tmp_path)

    def run(program, *arguments, ranks=3, **variables):
        launcher = [*COMMAND, "run", f"-n{ranks}"] if ranks else [sys.executable]
        process = processes.start([*launcher, PROGRAMS / program, *arguments], **variables)
        process.stdout.read()
        return process.wait()

    return run


def write(source):
    Path("program.py").write_text(textwrap.dedent(source))
    return Path("program.py").absolute()


def common_report(capfd):
    """Returns the report of three ranks that have each died once, and have ended with the same bits."""
    output = capfd.readouterr().err
    assert sorted(re.findall(r"Rank (\d) (\w+) .*starts again", output)) == [(rank, "was") for rank in "012"]
    assert "was restarted without" not in output
    first, *others = (torch.load(f"rank-{rank}.pt") for rank in range(3))
    torch.testing.assert_close(others, [first, first], rtol=0, atol=0)
    return first


def test_each_epoch_uses_each_sample_once_and_the_groups_work_again_when_all_ranks_are_back(run, capfd):
    assert run("loop.py") == 0
    torch.testing.assert_close(common_report(capfd)["weights"]["weight"], torch.full((1, 31), 2.0))
    assert Path("checkpoint/.metadata").exists()


@pytest.mark.timeout(400)
@pytest.mark.parametrize(("model", "loss"), [("tiny", "by batch"), ("distilbert/distilgpt2", "by token")])
def test_trainer_outlives_deaths_in_a_checkpoint_an_evaluation_and_a_step_and_matches_one_process(run, capfd, model, loss):
    assert run("with_trainer.py", model, loss) == run("with_trainer.py", model, loss, ranks=0) == 0
    torch.testing.assert_close(common_report(capfd), torch.load("reference.pt"), rtol=1e-3, atol=1e-5)
    assert all(Path(f"ranks/checkpoint-{step}/trainer_state.json").exists() for step in (1, 8))


@pytest.mark.parametrize("optimization", ["automatic", "manual"])
def test_lightning_outlives_the_death_of_each_rank(run, capfd, optimization):
    assert run("with_lightning.py", optimization) == 0
    report = common_report(capfd)
    assert len(list(Path("ranks").glob("lightning_logs/version_0/checkpoints/*.ckpt"))) == 3
    if optimization == "automatic":
        assert run("with_lightning.py", optimization, ranks=0) == 0
        torch.testing.assert_close(report, torch.load("reference.pt"))


@pytest.mark.parametrize("setup", ["lightning", "trainer", "loop"])
def test_a_death_does_not_change_the_weights_of_a_changing_setup(run, setup):
    for fate in ("calm", "kill"):
        assert run("with_changing_setups.py", setup, fate, ranks=2) == 0
    torch.testing.assert_close([torch.load(f"kill-{rank}.pt") for rank in range(2)], [torch.load("calm-0.pt")] * 2)
    if setup == "lightning":
        calm, killed = (Path(fate, "lightning_logs/version_0/metrics.csv").read_text().split() for fate in ("calm", "kill"))
        assert (killed[:7], killed[-7:]) == (calm[:7], calm[-7:])


def test_lightning_gives_a_restarted_rank_the_plain_attributes_and_names_those_that_are_lost(run, capfd):
    for fate in ("calm", "kill"):
        assert run("with_attributes.py", fate) == 0
    torch.testing.assert_close(*([torch.load(f"{fate}-{rank}.pt") for rank in range(3)] for fate in ("kill", "calm")))
    assert re.findall(r"Warning: Rank (.) was restarted without the present values of (.*), which", capfd.readouterr().err) == [
        (rank, '"self.by_lambda", "self.last_loss"') for rank in "01"
    ]


@pytest.mark.parametrize("setup", ["trainer", "loop"])
def test_trainer_and_a_loop_give_a_restarted_rank_the_plain_attributes(run, setup):
    for fate in ("calm", "kill"):
        assert run("with_annealing.py", setup, fate, ranks=2) == 0
    torch.testing.assert_close(*([torch.load(f"{fate}-{rank}.pt") for rank in range(2)] for fate in ("kill", "calm")))


def test_lightning_names_the_training_metrics_that_lack_batches(run, capfd):
    source = """
        import os, lightning, lockstep.lightning, torch
        class Model(lightning.LightningModule):
            def __init__(self):
                super().__init__()
                self.layer = torch.nn.Linear(1, 1)
            def training_step(self, batch):
                if os.environ["RANK"] == "0" and self.global_step == 6:
                    os.kill(os.getpid(), 9)
                self.log("shared", batch.mean(), on_epoch=True, sync_dist=True)
                self.log("local", batch.mean(), on_step=False, on_epoch=True)
                self.log("of a step", batch.mean())
                self.log("on purpose", batch.mean(), on_epoch=True, sync_dist=True, rank_zero_only=True)
                return self.layer(batch).sum()
            def configure_optimizers(self):
                return torch.optim.SGD(self.parameters())
        trainer = lightning.Trainer(strategy=lockstep.lightning.ElasticStrategy(), max_epochs=3, logger=False)
        trainer.fit(Model(), torch.utils.data.DataLoader(torch.ones(8, 1)))
        """
    assert run(write(source), ranks=2) == 0
    output = capfd.readouterr().err
    assert re.findall(r'In epoch (.), these training metrics .* "shared" \((.*?)\)', output) == [("1", "6 of 8 batches")]
    # Each of the two ranks is the oldest for a while.
    assert output.count("The training metrics ['local'] cover only the batches of one rank") == 2
    assert output.count("each step's values of ['shared'] lack the batch of that rank") == 1
    assert not re.search(r"of a step['\"]|'on purpose'", output)


def test_lightning_combines_metrics_by_name_and_counts_each_batch_of_all_ranks_once(run):
    source = """
        import os, lightning, lockstep.lightning, torch, torchmetrics
        RANK = int(os.environ["RANK"])
        OF_EPOCH = {"on_step": False, "on_epoch": True, "sync_dist": True}
        class Model(lightning.LightningModule):
            def __init__(self):
                super().__init__()
                self.layer = torch.nn.Linear(1, 1)
                self.total = torchmetrics.SumMetric()
                self.in_hooks = torchmetrics.SumMetric()
            def log_in_own_order(self, prefix):
                self.log_dict(dict(sorted({f"{prefix} a": 1.0 + RANK, f"{prefix} b": 100.0}.items(), reverse=RANK == 1)), sync_dist=True)
                self.log(f"{prefix} of {RANK}", 10.0 + RANK, sync_dist=True)
            def on_train_batch_start(self, batch, _):
                self.in_hooks(batch)
            def training_step(self, batch):
                for name in sorted(["mean", "sum", "max"], reverse=RANK == 1):
                    self.log(name, batch.mean(), reduce_fx=name, **OF_EPOCH)
                self.log(f"epoch of {RANK}", 7.0, **OF_EPOCH)
                if batch != 9:
                    self.log("skipped", batch.mean(), sync_dist=True)
                self.log_in_own_order("step")
                self.total(batch)
                self.log("total", self.total, on_step=False, on_epoch=True)
                return self.layer(batch).sum()
            def on_train_batch_end(self, output, batch, number):
                assert self.trainer.callback_metrics["skipped"] == [1, 4.5, 6][number]
                self.log("hook", batch.sum(), reduce_fx="sum", **OF_EPOCH)
                self.log("step of hook", batch.sum(), reduce_fx="sum", sync_dist=True)
                self.in_hooks(batch)
            def on_train_epoch_end(self):
                self.log_in_own_order("end")
                self.log("in hooks", self.in_hooks)
            def configure_optimizers(self):
                return torch.optim.SGD(self.parameters())
        stopping = lightning.pytorch.callbacks.EarlyStopping("end of 1")
        strategy = lockstep.lightning.ElasticStrategy()
        trainer = lightning.Trainer(strategy=strategy, max_epochs=2, logger=False, callbacks=[stopping])
        trainer.fit(Model(), torch.utils.data.DataLoader(torch.tensor([[1.0], [9.0], [4.0], [5.0], [6.0]])))
        metrics = {name: float(value) for name, value in trainer.callback_metrics.items()}
        # Only rank 0 has a batch of its own in the last step.
        assert metrics == {
            **{"mean": 5, "sum": 25, "max": 9, "epoch of 0": 7, "epoch of 1": 7, "total": 25, "hook": 25, "in hooks": 50},
            **{"skipped": 6, "step a": 1, "step b": 100, "step of 0": 10, "step of 1": 11, "step of hook": 6},
            **{"end a": 1.5, "end b": 100, "end of 0": 10, "end of 1": 11},
        }, metrics
        assert stopping.best_score == 11
        """
    assert run(write(source), ranks=2) == 0


@pytest.mark.filterwarnings("ignore:The PyTorch API of nested tensors")
def test_large_attributes_mapped_files_and_tensors_without_plain_memory_are_not_compared(tmp_path):
    from lockstep.torch._attributes import _is_plain

    words = {str(number): number for number in range(10_000)}
    assert _is_plain(words)
    for value in [
        [words, words],
        [torch.empty(3 << 20), torch.empty(3 << 20)],
        numpy.empty(3 << 20),
        numpy.memmap(tmp_path / "table", mode="w+", shape=1),
        torch.empty(3, device="meta"),
        torch.nested.nested_tensor([torch.ones(1), torch.ones(2)]),
    ]:
        assert not _is_plain(value)


def test_trainer_says_once_that_the_metrics_of_a_subclass_cover_one_rank(run, capfd):
    source = """
        import lockstep.transformers, torch, transformers
        class Collecting(transformers.Trainer):
            def compute_loss(self, model, inputs, **_):
                self.log({"direct": 1.0})
                return model(inputs["input"]).sum()
            def log(self, logs, *arguments):
                super().log(logs | ({"collected": 1.0} if "loss" in logs else {}), *arguments)
        class Trainer(lockstep.transformers.Trainer, Collecting):
            pass
        options = {"use_cpu": True, "max_steps": 3, "logging_steps": 1, "include_num_input_tokens_seen": "all"}
        arguments = lockstep.transformers.TrainingArguments("output", **options)
        Trainer(torch.nn.Linear(1, 1), arguments, train_dataset=[{"input": torch.ones(1)}] * 64).train()
        """
    assert run(write(source), ranks=2, PYTHONWARNINGS="always::UserWarning") == 0
    assert re.findall(r"Warning: The training metrics (.*) of Trainer cover only", capfd.readouterr().err) == [
        "['direct']",
        "['collected']",
    ]


def test_a_rank_that_hangs_in_the_last_save_is_killed_and_the_next_rank_saves(run, capfd):
    source = """
        import os, pathlib, signal, lockstep.torch, torch
        def save():
            if os.environ["RANK"] == "0":
                os.kill(os.getpid(), signal.SIGSTOP)
            pathlib.Path("saved").touch()
        torch.distributed.init_process_group("lockstep")
        network = torch.nn.Linear(1, 1)
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        for _ in model.steps(1):
            model.on_one_rank(save)
        """
    assert run(write(source)) == 0
    assert Path("saved").exists() and "Rank 0 hangs" in capfd.readouterr().err


def test_frameworks_find_the_backend_by_its_name_and_get_the_results_of_gloo(run):
    for backend in ("gloo", "lockstep"):
        assert run("with_fixed_ranks.py", backend, ranks=2) == 0
    torch.testing.assert_close(*([torch.load(f"{backend}-{rank}.pt") for rank in range(2)] for backend in ("gloo", "lockstep")))


def test_debug_mode_names_the_shapes_that_differ(run):
    source = """
        import pytest, torch, torch.distributed as dist
        dist.init_process_group("lockstep")
        dist.all_reduce(total := torch.ones(1))
        assert total == 2
        with pytest.raises(RuntimeError, match="mismatch between collectives"):
            dist.all_reduce(torch.ones(1 + dist.get_rank()))
        """
    assert run(write(source), ranks=2, TORCH_DISTRIBUTED_DEBUG="DETAIL") == 0


def test_ranks_with_other_data_or_options_are_refused_alone(run, capfd):
    source = """
        import os, lockstep.torch, torch
        torch.distributed.init_process_group("lockstep")
        rank = int(os.environ["RANK"])
        network = torch.nn.Linear(1, 1)
        optimizer = torch.optim.SGD(network.parameters(), momentum=0.5 if rank == 3 else 0.9)
        sampler = lockstep.torch.ElasticSampler(torch.utils.data.DataLoader(torch.ones(9, 1) + (rank == 0)))
        model = lockstep.torch.ElasticDDP(network, optimizer, sampler=sampler)
        for _ in model.steps(2):
            for batch in model.batches():
                model(batch).backward()
        assert model.contributors == (1, 2) and network.bias.grad == 2
        """
    assert run(write(source), ranks=4) == 0
    output = capfd.readouterr().err
    assert "Rank 0 differs in its samples" in output and "Rank 3 differs in its optimizer's options" in output
    assert "starts again" not in output


@pytest.mark.parametrize(("place", "code"), [("before", 1), ("last step", 0), ("after", 1), ("all", 1)])
def test_the_command_ends_and_says_whether_the_job_has_finished(run, place, code):
    source = """
        import os, sys, lockstep.torch, torch
        def die(place):
            if sys.argv[1] == place and (os.environ["RANK"] == "0" or place == "all"):
                os.kill(os.getpid(), 9)
        die("before")
        torch.distributed.init_process_group("lockstep")
        network = torch.nn.Linear(1, 1)
        for _ in lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters())).steps(1):
            die("last step")
            die("all")
        die("after")
        """
    assert run(write(source), place, ranks=2) == code


@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    ("heading", "result"), [("Trainer", "tuned/model.safetensors"), ("Lightning", "final.ckpt"), ("your own loop", "checkpoint.pt")]
)
def test_the_programs_of_the_article(run, heading, result):
    article = (Path(__file__).parents[3] / "docs/python/pytorch.md").read_text()
    assert run(write(re.search(rf"## Use {heading}\n.*?```python\n(.*?)```", article, re.S)[1]), ranks=2) == 0
    assert Path(result).exists()
