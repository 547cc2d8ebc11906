import lockstep
import pytest

torch = pytest.importorskip("torch")

BEGIN = """
        import hashlib, os, sys, torch, torch.distributed as dist, lockstep.torch
        torch.set_num_threads(1)
        dist.init_process_group("lockstep", init_method=sys.argv[1], rank=(rank := int(sys.argv[2])), world_size=3)

        def digest(*states):
            def tensors(state):
                return [state] if torch.is_tensor(state) else sum(map(tensors, state.values()), []) if isinstance(state, dict) else []
            return hashlib.sha1(b"".join(each.numpy().tobytes() for state in states for each in tensors(state))).hexdigest()
"""


def test_tensors_are_copied_or_refused_and_never_misread(name):
    with lockstep.join(name, "a", 1) as member, member.team(name, 1) as team:
        base = torch.arange(24.0).reshape(1, 2, 3, 4)
        negated = torch.complex(base, base).conj().imag
        for tensor in [
            base.to(memory_format=torch.channels_last),
            base[..., 1],
            base.bfloat16(),
            base > 3,
            negated,
            negated[:, :1, :1, 3:],
        ]:
            assert torch.equal(team.all_gather(tensor).value[0], tensor)
        for wrong in [base.to_sparse(), base.to("meta"), base.cfloat()]:
            with pytest.raises(TypeError):
                team.all_reduce(wrong)
        with pytest.raises(ValueError, match="broadcast"):
            team.all_reduce(torch.zeros(1).expand(3))


def test_the_backend_gives_the_results_of_gloo_and_trains_ddp(processes, tmp_path):
    source = """
        def results(group):
            own, root = torch.arange(6.0) + rank, rank == 1
            empties = lambda *sizes: [torch.zeros(size) for size in sizes]
            dist.all_reduce(a := own.clone(), dist.ReduceOp.MAX, group)
            dist.all_reduce(b := own.clone(), group=group, async_op=True).wait()
            dist.broadcast(c := own.clone(), 1, group)
            dist.reduce(d := own.clone(), 1, group=group)
            dist.all_gather(e := empties(6, 6, 6), own, group)
            dist.all_gather_single(f := torch.zeros(18), own, group)
            dist.reduce_scatter_single(g := torch.zeros(2), own, group=group)
            dist.all_to_all_single(h := torch.zeros(3 * rank + 3), own, [rank + 1] * 3, [1, 2, 3], group)
            dist.gather(own, i := empties(6, 6, 6) if root else None, 1, group)
            dist.scatter(j := torch.zeros(2), list(own.split(2)) if root else None, 1, group)
            dist.all_gather_object(k := [None] * 3, {"rank": "x" * rank}, group)
            dist.reduce_scatter(l := torch.zeros(2), list(own.split(2)), group=group)
            dist.all_reduce(m := own.int(), dist.ReduceOp.BXOR, group)
            dist.broadcast(n := torch.complex(own, -own)[::2].clone(), 2, group)
            dist.all_gather_coalesced(o := [empties(6, 2) for _ in range(3)], [own, own[:2]], group)
            sends = [dist.isend(own + tag, (rank + 1) % 3, group, tag) for tag in (1, 2)]
            p = empties(6, 6)
            senders = [dist.recv(p[0], None, group, tag=2), dist.recv(p[1], (rank - 1) % 3, group, tag=1)]
            assert all(each.wait() for each in sends)
            dist.monitored_barrier(group)
            dist.barrier(group)
            return repr([a, b, c, root and d, e, f, g, h, i, j, k, l, m, n, o, p, senders])

        assert results(None) == results(dist.new_group(backend="gloo"))
        groups = [dist.new_group(), dist.new_group()]
        for work in [dist.all_reduce(torch.ones(1), group=groups[(rank + turn) % 2], async_op=True) for turn in range(2)]:
            assert work.get_future().wait()[0] == 3
        pair = dist.new_group([0, 2])
        if rank != 1:
            dist.all_reduce(both := torch.tensor([rank + 1]), group=pair)
            assert both == 4
        model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(4, 2))
        optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
        for _ in range(3):
            model(torch.rand(5, 4)).sum().backward()
            optimizer.step()
        print(digest(model.state_dict()))
        if rank == 2:
            os._exit(0)
        zero = torch.zeros(1)
        for attempt in [lambda: dist.all_reduce(zero), lambda: dist.recv(zero, 2), lambda: model(torch.rand(5, 4)).sum().backward()]:
            try:
                attempt()
            except Exception as error:
                print("has been lost" in str(error))
        dist.destroy_process_group()
        """
    ranks = [processes.python(BEGIN + source, f"file://{tmp_path}/store", rank) for rank in range(3)]
    first, second, third = (each.stdout.read() for each in ranks)
    assert first == second == third + "True\n" * 3 and len(third) == 41
    assert [each.wait() for each in ranks] == [0, 0, 0]


def test_ranks_that_are_killed_and_restarted_end_with_equal_bits(processes, name):
    source = """
        class Network(torch.nn.Module):
            def __init__(self):
                super().__init__()
                self.body = torch.nn.Sequential(torch.nn.Linear(8, 300), torch.nn.BatchNorm1d(300), torch.nn.Linear(300, 1))
                self.rare = torch.nn.Linear(8, 1)

            def forward(self, inputs):
                return self.body(inputs) + (self.rare(inputs) if rank == 1 else 0)

        dist.barrier()
        lockstep.torch._tensors.PIECE_BYTES = 4096
        network = Network()
        optimizer = torch.optim.Adam(network.parameters())
        scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, __import__("numpy").float64(0.999))
        model = lockstep.torch.ElasticDDP(network, optimizer, scheduler, find_unused_parameters=True, bucket_cap_mb=0.001 * (rank + 1))
        # A program that resumes from a checkpoint does this on a restarted rank too.
        torch.nn.init.ones_(network.body[0].weight)
        last, since = None, 0
        for step in model.steps(10**9):
            optimizer.zero_grad()
            with model.no_sync():
                model(torch.rand(16, 8)).square().mean().backward()
            model(torch.rand(16, 8)).square().mean().backward()
            optimizer.step()
            scheduler.step()
            last, since = model.contributors, since + 1 if model.contributors == last else 0
            if since == 5:
                print(sorted(last), step, scheduler.get_last_lr(), digest(network.state_dict(), optimizer.state_dict()))
        """

    def start(rank):
        return processes.python(BEGIN + source, f"lockstep://{name}", rank)

    def agree(live):
        lines = {ranks[rank].stdout.readline() for rank in live}
        assert len(lines) == 1 and lines.pop().startswith(str(live))

    ranks = [start(rank) for rank in range(3)]
    agree([0, 1, 2])
    for victim in [0, 1]:
        ranks[victim].kill()
        agree([rank for rank in range(3) if rank != victim])
        ranks[victim] = start(victim)
        agree([0, 1, 2])


def test_the_average_is_over_the_survivors_and_another_model_is_refused(processes, name):
    source = """
        network = torch.nn.Linear(*((1, 2) if rank == 2 else (2, 1)), bias=False)
        try:
            model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        except lockstep.Mismatch as error:
            sys.exit(print(error))
        model(torch.full((2,), rank + 1.0)).sum().backward()
        print(network.weight.grad.tolist(), model.contributors)
        """
    first, second, third = (
        each.stdout.read() for each in [processes.python(BEGIN + source, f"lockstep://{name}", rank) for rank in range(3)]
    )
    assert first == second == "[[1.5, 1.5]] (0, 1)\n"
    assert '"weight": torch.float32 [2, 1] here, and torch.float32 [1, 2] on the other ranks' in third


def test_a_rank_that_dies_at_the_start_can_be_restarted_and_a_changed_rank_leaves(processes, name):
    dying = "import os, sys, lockstep; lockstep.join(sys.argv[1], 'rank-002', 3); os._exit(0)"
    source = """
        dist.destroy_process_group()
        dist.init_process_group("lockstep", init_method=sys.argv[1], rank=rank, world_size=3)
        network = torch.nn.Linear(2, 1)
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        if rank == 0:
            torch.nn.init.zeros_(network.weight)
        try:
            model.begin_step()
            model(torch.ones(2)).sum().backward()
            print(model.contributors)
        except lockstep.Mismatch:
            print("differs")
        """
    ranks = [processes.python(BEGIN + source, f"lockstep://{name}", rank) for rank in range(2)]
    assert processes.python(dying, name).wait() == 0
    ranks.append(processes.python(BEGIN + source, f"lockstep://{name}", 2))
    assert [each.stdout.read() for each in ranks] == ["differs\n", "(1, 2)\n", "(1, 2)\n"]


def test_a_rank_that_enlarges_a_job_takes_the_declared_state_and_keeps_its_own_setup(processes, name):
    source = """
        import sys, time, torch, torch.distributed as dist, lockstep.torch
        dist.init_process_group("lockstep", init_method=sys.argv[1], rank=(rank := int(sys.argv[2])), world_size=rank + 1)
        network = torch.nn.Linear(2, 1)
        network.rank = rank
        class Schedule:
            phase = "warm-up"
            def state_dict(self):
                return self.phase
            def load_state_dict(self, phase):
                self.phase = phase
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()), schedule := Schedule())
        while len(model.contributors) < 2:
            if model.begin_step() == 0:
                schedule.phase = "main"
                print("has begun")
            model(torch.ones(2)).sum().backward()
            time.sleep(0.05)
        print(network.rank, schedule.phase)
        """
    first = processes.python(source, f"lockstep://{name}", 0)
    assert first.stdout.readline() == "has begun\n"
    second = processes.python(source, f"lockstep://{name}", 1)
    assert [each.stdout.read() for each in (first, second)] == ["0 main\n", "1 main\n"]


def test_each_option_gives_the_results_of_ddp_over_gloo(processes, tmp_path):
    source = """
        class Network(torch.nn.Module):
            def __init__(self, has_unused):
                super().__init__()
                self.norm, self.head, self.rare = torch.nn.BatchNorm1d(2), torch.nn.Linear(2, 1), torch.nn.Linear(2, 1)
                self.register_buffer("shift", torch.rand(2))
                self.register_buffer("scale", torch.rand(2), persistent=False)
                self.uses_rare = rank == 1 or not has_unused

            def forward(self, inputs):
                return self.head(self.norm(inputs) * self.scale + self.shift) + (self.rare(inputs) if self.uses_rare else 0)

        def train(backend, number, options):
            dist.destroy_process_group()
            dist.init_process_group(backend, init_method=f"{sys.argv[1]}-{backend}-{number}", rank=rank, world_size=3)
            torch.manual_seed(rank)
            network = Network("find_unused_parameters" in options)
            optimizer = torch.optim.SGD(network.parameters(), 0.1)
            if backend == "gloo":
                model = torch.nn.parallel.DistributedDataParallel(network, **options)
            else:
                model = lockstep.torch.ElasticDDP(network, optimizer, **options)
            for _ in range(3):
                optimizer.zero_grad()
                model(torch.rand(4, 2)).square().mean().backward()
                optimizer.step()
            with torch.no_grad():
                output = model.eval()(torch.ones(1, 2))
            dist.all_reduce(total := torch.tensor(float(rank)), group=model.process_group)
            dist.barrier()
            return output, network.state_dict(), total / model.process_group.size()

        cases = [
            {"bucket_cap_mb": 0.00001, "gradient_as_bucket_view": True, "find_unused_parameters": True},
            {"forward_sync_buffers": False},
            {"broadcast_buffers": False},
            {"broadcast_buffers": False, "forward_sync_buffers": True},
        ]
        assert set().union(*cases) == set(lockstep.torch._ddp.OPTIONS)
        for number, options in enumerate(cases):
            torch.testing.assert_close(train("lockstep", number, options), train("gloo", number, options))
        dist.destroy_process_group()
        """
    ranks = [processes.python(BEGIN + source, f"file://{tmp_path}/store", rank) for rank in range(3)]
    assert [each.wait() for each in ranks] == [0, 0, 0]


def test_options_and_marks_that_would_be_ignored_are_refused(processes, name):
    source = """
        import datetime, sys, pytest, torch, torch.distributed as dist, lockstep.torch

        def wrap(network, **options):
            return lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()), **options)

        def refuses(text, function, *arguments, **options):
            with pytest.raises((ValueError, TypeError), match=text):
                function(*arguments, **options)

        refuses("unknown part", dist.init_process_group, "lockstep", init_method=sys.argv[1] + "/2", rank=0, world_size=1)
        dist.init_process_group("lockstep", init_method=sys.argv[1], rank=0, world_size=1)
        network, marked = torch.nn.Linear(1, 1), torch.nn.Linear(1, 1)
        for option in ["init_sync", "static_graph", "skip_all_reduce_unused_params"]:
            refuses(option, wrap, network, **{option: option != "init_sync"})
        refuses("delay", wrap, network, delay_all_reduce_named_params=[("bias", network.bias)], param_to_hook_all_reduce=network.weight)
        lockstep.torch.ElasticDDP._set_params_and_buffers_to_ignore_for_model(marked, ["bias"])
        refuses("ignore", wrap, marked)
        refuses("sparse", wrap, torch.nn.Embedding(2, 2, sparse=True))
        with torch._dynamo.config.patch(optimize_ddp="python_reducer"):
            refuses("python_reducer", wrap, network)
        refuses("static graph", wrap(network, device_ids=None, static_graph=False)._set_static_graph)
        refuses("timeout", dist.barrier, timeout=datetime.timedelta(seconds=1))
        refuses("type", dist.all_gather_single, torch.zeros(1, dtype=torch.int32), torch.ones(1))
        refuses("one tensor", lambda: dist.group.WORLD.allreduce([torch.ones(1), torch.ones(1)]).wait())
        dist.destroy_process_group()
        """
    assert processes.python(source, f"lockstep://{name}").wait() == 0


def test_any_weight_learning_rate_or_object_that_differs_is_noticed(processes, name):
    source = """
        class Loader:
            def __init__(self, seed):
                self.generator = torch.Generator().manual_seed(seed)

            def state_dict(self):
                return {"random": self.generator, "labels": set("abcdefgh"), "order": __import__("numpy").arange(3)}

        for fault in ["none", "seed", "position", "weight", "rate"]:
            network = torch.nn.Sequential(torch.nn.Linear(1, 199), torch.nn.Linear(199, 199), torch.nn.Linear(199, 1))
            optimizer = torch.optim.SGD(network.parameters())
            loader = Loader(rank if fault == "seed" else 0)
            try:
                model = lockstep.torch.ElasticDDP(network, optimizer, loader)
                if rank == 1 and fault == "weight":
                    network[1].weight.data[-1, -1] += 1
                if rank == 1 and fault == "rate":
                    optimizer.param_groups[0]["lr"] /= 2
                for _ in model.steps(16):
                    optimizer.zero_grad()
                    model(torch.ones(1)).backward()
                    optimizer.step()
                    torch.rand(1 + rank if fault == "position" else 1, generator=loader.generator)
                print("finished")
            except lockstep.Mismatch as error:
                print(error)
            dist.barrier(async_op=True).wait()
            dist.destroy_process_group()
            dist.init_process_group("lockstep", init_method=sys.argv[1], rank=rank, world_size=3)
        """
    ranks = [processes.python(BEGIN + source, f"lockstep://{name}", rank) for rank in range(3)]
    for rank, process in enumerate(ranks):
        none, seed, position, weight, rate = process.stdout.read().splitlines()
        assert none == "finished"
        assert "The shared Loader" in seed and "at the start" in seed
        assert "The shared Loader" in position and "at step 1." in position
        assert ("its weights" if rank == 1 else "finished") in weight
        assert ("its learning rates" if rank == 1 else "finished") in rate


def test_two_runs_of_one_program_stay_apart(processes, name):
    source = """
        import os, sys, torch, torch.distributed as dist, lockstep.torch
        name, run, rank = sys.argv[1], sys.argv[2], int(sys.argv[3])

        def add_up(address):
            dist.init_process_group("lockstep", init_method=address, rank=rank, world_size=2)
            dist.all_reduce(total := torch.tensor(int(run)))
            # No run ends before the other has formed.
            print(total.item())
            input()
            dist.destroy_process_group()

        for variable in ["TORCHELASTIC_RUN_ID", "MASTER_PORT", "SLURM_JOB_ID"]:
            os.environ[variable] = run
            add_up(f"lockstep://{name}")
            del os.environ[variable]
        os.environ["SLURM_JOB_ID"] = str(rank)
        add_up(f"lockstep://{name}?run={run}")
        """
    ranks = [processes.python(source, name, run, rank) for run in (1, 100) for rank in range(2)]
    for _ in range(4):
        assert [each.stdout.readline() for each in ranks] == ["2\n", "2\n", "200\n", "200\n"]
        for each in ranks:
            print(file=each.stdin, flush=True)
    assert [each.wait() for each in ranks] == [0, 0, 0, 0]
