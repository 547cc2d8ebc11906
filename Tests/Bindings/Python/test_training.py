"""Runs the programs in `training` under `lockstep run`."""

import re
import sys
import textwrap
from pathlib import Path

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


@pytest.mark.parametrize("setup", ["trainer", "loop"])
def test_a_death_does_not_change_the_weights_of_a_changing_setup(run, setup):
    for fate in ("calm", "kill"):
        assert run("with_changing_setups.py", setup, fate, ranks=2) == 0
    torch.testing.assert_close([torch.load(f"kill-{rank}.pt") for rank in range(2)], [torch.load("calm-0.pt")] * 2)


@pytest.mark.parametrize("setup", ["trainer", "loop"])
def test_a_restarted_rank_returns_with_declared_state_and_is_refused_without_it(run, capfd, setup):
    for fate in ("calm", "declared", "undeclared", "read later"):
        assert run("with_annealing.py", setup, fate, ranks=2) == 0
        output = capfd.readouterr().err
        is_refused = fate in ("undeclared", "read later")
        assert ("Declare all state" in output) == ("Rank 0 has ended with the code 1, because it differs" in output) == is_refused
        assert Path(f"{fate}-0.pt").exists() != is_refused
        torch.testing.assert_close(torch.load(f"{fate}-1.pt"), torch.load("calm-1.pt"))


@pytest.mark.parametrize("fate", ["declared", "undeclared", "only for evaluation"])
def test_a_restarted_rank_is_refused_if_an_undeclared_average_of_the_weights_differs(run, capfd, fate):
    source = """
        import sys, lockstep.torch, torch
        sys.path.append(sys.argv[1])
        import faults
        fate = sys.argv[2]
        torch.distributed.init_process_group("lockstep")
        torch.manual_seed(0)
        network = torch.nn.Linear(1, 1)
        optimizer = torch.optim.SGD(network.parameters())
        average = torch.optim.swa_utils.AveragedModel(network)
        model = lockstep.torch.ElasticDDP(network, optimizer, *([average] if fate == "declared" else []))
        for step in model.steps(4):
            model(torch.ones(1)).backward()
            optimizer.step()
            if fate != "only for evaluation":
                average.update_parameters(network)
            elif step == 0:
                judge = torch.nn.Linear(1, 1)
            if step == 1:
                faults.die(1)
            if step == 2:
                faults.wait_for_return()
        torch.save(average.state_dict(), f"{faults.RANK}.pt")
        """
    assert run(write(source), PROGRAMS, fate, ranks=2) == 0
    assert ("has other weights outside of the model" in capfd.readouterr().err) == (fate == "undeclared") != Path("1.pt").exists()
    if fate != "undeclared":
        torch.testing.assert_close(torch.load("0.pt"), torch.load("1.pt"), rtol=0, atol=0)


def test_a_restarted_rank_without_a_sampler_warns_that_it_was_not_compared(run, capfd):
    source = """
        import sys, lockstep.torch, torch
        sys.path.append(sys.argv[1])
        import faults
        torch.distributed.init_process_group("lockstep")
        network = torch.nn.Linear(1, 1)
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        for step in model.steps(3):
            faults.die({0: 1}.get(step))
            model(torch.ones(1)).backward()
            faults.wait_for_return()
        """
    assert run(write(source), PROGRAMS, ranks=2) == 0
    assert capfd.readouterr().err.count("Lockstep cannot check") == 1


@pytest.mark.timeout(400)
@pytest.mark.parametrize("method", ["SFT", "DPO"])
def test_a_trainer_of_trl_outlives_a_death_and_its_admission_sends_only_the_adapter(run, method):
    for fate in ("calm", "kill"):
        assert run("with_trl.py", method, fate, ranks=2) == 0
    torch.testing.assert_close([torch.load(f"kill-{rank}.pt") for rank in range(2)], [torch.load("calm-0.pt")] * 2, rtol=1e-3, atol=1e-6)
    sent, trainable, frozen = map(int, Path("kill-bytes").read_text().split())
    assert trainable < sent <= 2 * trainable < frozen


@pytest.mark.parametrize("method", ["training_step", "get_train_dataloader"])
def test_an_untested_subclass_that_overrides_the_step_or_the_loader_is_refused(run, capfd, method):
    source = f"""
        import lockstep.transformers, torch, transformers
        class Buffering(transformers.Trainer):
            {method} = None
        class Trainer(lockstep.transformers.Trainer, Buffering):
            pass
        Trainer(torch.nn.Linear(1, 1), lockstep.transformers.TrainingArguments("output", use_cpu=True))
        """
    assert run(write(source), ranks=0) == 1
    assert f"ValueError: Buffering overrides `{method}`" in capfd.readouterr().err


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


@pytest.mark.parametrize(("other", "code"), [("dies", 1), ("stops", 0), ("finishes", 0)])
def test_a_rank_that_exits_in_its_loop_does_not_make_the_command_succeed(run, other, code):
    source = """
        import os, sys, time, lockstep.torch, torch
        torch.distributed.init_process_group("lockstep")
        network = torch.nn.Linear(1, 1)
        for step in lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters())).steps(3):
            if os.environ["RANK"] == "0":
                open("pid", "w").write(str(os.getpid()))
                sys.exit(0)
            while step == 1 and os.path.exists(f"/proc/{open('pid').read()}"):
                time.sleep(0.2)
            if step == 2 and sys.argv[1] == "dies":
                os.kill(os.getpid(), 9)
            if step == 2 and sys.argv[1] == "stops":
                break
        """
    assert run(write(source), other, ranks=2) == code


def test_the_end_of_an_earlier_loop_does_not_make_the_command_succeed(run):
    source = """
        import os, lockstep.torch, torch
        torch.distributed.init_process_group("lockstep")
        network = torch.nn.Linear(1, 1)
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        list(model.steps(2))
        for _ in model.steps(4 if os.environ["RANK"] == "0" else 2):
            os.kill(os.getpid(), 9)
        """
    assert run(write(source), ranks=2) == 1


def test_each_loop_over_the_batches_of_a_step_is_compared(run, capfd):
    source = """
        import sys, lockstep.torch, torch
        sys.path.append(sys.argv[1])
        import faults
        torch.distributed.init_process_group("lockstep")
        network, weights = torch.nn.Linear(1, 1), [1, 1]
        sampler = lockstep.torch.ElasticSampler(torch.utils.data.DataLoader(torch.ones(9, 1)))
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()), sampler=sampler)
        for step in model.steps(3):
            faults.die({1: 1}.get(step))
            for weight in weights:
                for batch in model.batches():
                    (weight * model(batch)).backward()
            weights[1] *= 2
            if step == 1:
                faults.wait_for_return()
        """
    assert run(write(source), PROGRAMS, ranks=2) == 0
    assert "Declare all state" in capfd.readouterr().err


@pytest.mark.timeout(400)
@pytest.mark.parametrize(("heading", "result"), [("Trainer", "tuned/model.safetensors"), ("your own loop", "checkpoint.pt")])
def test_the_programs_of_the_article(run, heading, result):
    article = (Path(__file__).parents[3] / "docs/python/pytorch.md").read_text()
    assert run(write(re.search(rf"## Use {heading}\n.*?```python\n(.*?)```", article, re.S)[1]), ranks=2) == 0
    assert Path(result).exists()
