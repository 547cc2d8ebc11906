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
            dist.barrier(group)
            return repr([a, b, c, root and d, e, f, g, h, i, j, k, l])

        assert results(None) == results(dist.new_group(backend="gloo"))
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
        for attempt in [lambda: dist.all_reduce(torch.zeros(1)), lambda: model(torch.rand(5, 4)).sum().backward()]:
            try:
                attempt()
            except Exception as error:
                print("has been lost" in str(error))
        dist.destroy_process_group()
        """
    ranks = [processes.python(BEGIN + source, f"file://{tmp_path}/store", rank) for rank in range(3)]
    first, second, third = (each.stdout.read() for each in ranks)
    assert first == second == third + "True\nTrue\n" and len(third) == 41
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
        lockstep.torch._PIECE_BYTES = 4096
        network = Network()
        optimizer = torch.optim.Adam(network.parameters())
        scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, __import__("numpy").float64(0.999))
        model = lockstep.torch.ElasticDDP(network, optimizer, scheduler, find_unused_parameters=True, bucket_cap_mb=0.001 * (rank + 1))
        # A program that resumes from a checkpoint does this on a restarted rank too.
        model.step = 0
        torch.nn.init.ones_(network.body[0].weight)
        last, since = None, 0
        while True:
            optimizer.zero_grad()
            with model.no_sync():
                model(torch.rand(16, 8)).square().mean().backward()
            model(torch.rand(16, 8)).square().mean().backward()
            optimizer.step()
            scheduler.step()
            last, since = model.contributors, since + 1 if model.contributors == last else 0
            if since == 5:
                print(sorted(last), model.step, scheduler.get_last_lr(), digest(network.state_dict(), optimizer.state_dict()))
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
    assert "weight torch.float32 [2, 1] here, and weight torch.float32 [1, 2] on the other ranks" in third


def test_a_rank_that_dies_at_the_start_can_be_restarted_and_a_changed_rank_leaves(processes, name):
    dying = "import os, sys, lockstep; lockstep.join(sys.argv[1], 'rank-002', 3); os._exit(0)"
    source = """
        dist.destroy_process_group()
        dist.init_process_group("lockstep", init_method=sys.argv[1], rank=rank, world_size=3)
        network = torch.nn.Linear(2, 1)
        model = lockstep.torch.ElasticDDP(network, torch.optim.SGD(network.parameters()))
        if rank == 1:
            torch.nn.init.zeros_(network.weight)
        try:
            model(torch.ones(2)).sum().backward()
            print(model.contributors)
        except lockstep.Mismatch:
            print("differs")
        """
    ranks = [processes.python(BEGIN + source, f"lockstep://{name}", rank) for rank in range(2)]
    assert processes.python(dying, name).wait() == 0
    ranks.append(processes.python(BEGIN + source, f"lockstep://{name}", 2))
    assert [each.stdout.read() for each in ranks] == ["(0, 2)\n", "differs\n", "(0, 2)\n"]
