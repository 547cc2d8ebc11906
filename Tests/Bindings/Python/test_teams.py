import asyncio
import signal
from concurrent.futures import ThreadPoolExecutor

import lockstep
import numpy as np
import pytest


@pytest.fixture(params=["member", "client"])
def together(request, name):
    """Returns a function that runs some work as each of three participants, and returns their results."""
    with lockstep.join(name, "a", 1) if request.param == "member" else lockstep.connect(request.getfixturevalue("cluster")) as process:

        def run(work):
            def participate(rank):
                with process.team(name, 3, name=str(rank)) as team:
                    return work(team)

            with ThreadPoolExecutor(3) as threads:
                return list(threads.map(participate, range(3)))

        yield run


def test_all_reduce_combines_every_type_and_size_in_place(together):
    def work(team):
        for dtype in ["int8", "uint16", "int32", "uint64", "float16", "float32", "float64"]:
            for shape in [(), (0,), (5, 3), (100_001,)]:
                array = np.full(shape, team.rank + 1, dtype)
                assert team.all_reduce(array) == ("0", "1", "2") and (array == 6).all()
        for reduction, expected in [("average", 3), ("product", 24), ("minimum", 2), ("maximum", 4)]:
            team.all_reduce(array := np.array([team.rank + 2.0]), reduction)
            assert array == expected
        team.all_reduce(flags := np.array([True, team.rank == 1, False]))
        assert flags.view("uint8").tolist() == [1, 1, 0]
        team.all_reduce(halves := np.array([30_000], "float16"), "average")
        assert halves == 30_000

    together(work)


def test_strided_arrays_are_not_misread(together):
    def work(team):
        base = np.arange(12.0).reshape(3, 4)
        team.all_reduce((matrix := base.copy())[:, 1])
        assert (matrix == base * [1, 3, 1, 1]).all()
        unaligned = np.zeros(97, "uint8")[1:].view("float64").reshape(3, 4)
        unaligned[...] = base
        team.all_reduce(own := [np.asfortranarray(base), base[::-1].copy()[::-1], unaligned][team.rank])
        assert (own == 3 * base).all()

    together(work)


def test_the_other_collectives(together):
    def work(team):
        team.broadcast(array := np.full((2, 2), team.rank), root=2)
        assert (array == 2).all()
        gathered = team.all_gather(np.full((team.rank, 2), team.rank))
        assert [each.tolist() for each in gathered.value] == [[], [[1, 1]], [[2, 2], [2, 2]]]
        assert [each.item() for each in team.all_gather(np.array(team.rank)).value] == [0, 1, 2]
        place, chunk = team.reduce_scatter(np.arange(7)).value
        assert len(chunk) >= 2 and (chunk == 3 * np.arange(7)[place]).all()
        parts = team.all_to_all(np.arange(6) + 10 * team.rank, [1, 2, 3]).value
        assert [each.tolist() for each in parts] == [
            [10 * rank + each for each in [[0], [1, 2], [3, 4, 5]][team.rank]] for rank in range(3)
        ]
        assert team.barrier() == team.participants

    together(work)


def test_different_inputs_raise_at_all_participants_and_the_team_goes_on(together):
    def work(team):
        for usual, other, word in [((2, 3), (3, 2), "shape"), ((6,), (2, 3), "shape"), ((2,), (3,), "count")]:
            with pytest.raises(lockstep.Mismatch, match=word):
                team.all_reduce(np.zeros(other if team.rank == 1 else usual))
        with pytest.raises(lockstep.Mismatch, match="element type"):
            team.all_reduce(np.zeros(2, "int64" if team.rank else "float64"))
        for wrong in [[1.0], np.zeros(2, ">f4"), np.zeros(2, complex), np.zeros(2, object), np.ma.zeros(2)]:
            with pytest.raises(TypeError):
                team.all_reduce(wrong)
        with pytest.raises(ValueError, match="read-only"):
            team.all_reduce(np.frombuffer(bytes(8)))
        with pytest.raises(lockstep.LockstepError, match="do not add up"):
            team.all_to_all(np.zeros(3), [1, 1, 2])
        assert len(team.barrier()) == 3

    together(work)


def test_survivors_go_on_and_a_restarted_member_gets_the_state(processes, name):
    source = """
        import sys, numpy, lockstep
        with lockstep.join(sys.argv[1], sys.argv[2], 3) as member, member.team("sum", 3) as team:
            total, sizes = numpy.zeros(50_000), []
            while True:
                if (state := team.synchronize(total.tobytes)) is not None:
                    total = numpy.frombuffer(state)
                contributors = team.all_reduce(step := numpy.ones(50_000))
                total += step
                if sizes[-1:] != [len(contributors)]:
                    sizes.append(len(contributors))
                    print(len(contributors), total.min(), total.max())
        """
    a, b, c = (processes.python(source, name, each) for each in "abc")
    assert a.stdout.readline() == b.stdout.readline() == c.stdout.readline() == "3 3.0 3.0\n"
    a.kill()
    assert (line := b.stdout.readline()) == c.stdout.readline() and line.startswith("2 ")
    a = processes.python(source, name, "a")
    assert (line := a.stdout.readline()) == b.stdout.readline() == c.stdout.readline() and line.startswith("3 ")


def test_a_cancelled_task_leaves_its_team(name):
    async def main():
        async with await lockstep.join_async(name, "a", 1) as member:
            one, other = await asyncio.gather(*(member.team(name, 2, name=each) for each in "xy"))
            arrays = np.ones(1 << 20), np.ones(1 << 20)
            await asyncio.gather(one.all_reduce(arrays[0]), other.all_reduce(arrays[1]))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(one.all_reduce(arrays[0]), 0.05)
            with pytest.raises(lockstep.Removed):
                await one.barrier()
            assert await other.all_reduce(arrays[1]) == ("y",)
            assert (arrays[0] == 2).all() and (arrays[1] == 2).all()

    asyncio.run(main())


def test_a_member_without_a_majority_gives_up(processes, name):
    source = """
        import sys, lockstep
        team = lockstep.join(sys.argv[1], sys.argv[2], 3, failure_timeout=0.5).team("all", 3, timeout=1000)
        print("formed")
        try:
            while True:
                team.barrier()
        except lockstep.Removed as error:
            print(error)
        """
    members = [processes.python(source, name, each) for each in "abc"]
    assert [member.stdout.readline() for member in members] == ["formed\n"] * 3
    for member in members[1:]:
        member.send_signal(signal.SIGSTOP)
    assert "no majority" in members[0].stdout.readline()
