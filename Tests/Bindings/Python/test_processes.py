import asyncio
import ctypes
import gc
import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lockstep
import pytest
from lockstep import _library

ROOT = Path(__file__).parents[3]
HEADER = ROOT / "Sources/Bindings/CLockstepLibrary/include/lockstep.h"


def test_one_thread_has_a_lock_at_a_time(client, name):
    inside, tokens = [], []

    def work(_):
        with client.lock(name) as hold:
            inside.append(hold)
            time.sleep(0.001)
            tokens.append(hold.token)
            assert not hold.is_lost and inside.pop() is hold and not inside

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(work, range(40)))
    assert tokens == sorted(set(tokens))


def test_a_taken_lock_times_out_and_is_not_reentrant(client, cluster, name):
    with client.lock(name) as hold, lockstep.connect(cluster) as other:
        for process in (client, other):
            with pytest.raises(TimeoutError), process.lock(name, timeout=0.05):
                pass
            with pytest.raises(TimeoutError):
                process.lock(name, timeout=0).acquire()
            assert process.lock(name).acquire(blocking=False) is process.lock(name).acquire(timeout=0.05) is None
    assert hold.is_lost and client.lock(name).acquire(blocking=False).token > hold.token


def test_any_thread_releases_a_lock_and_only_once(client, name):
    lock = client.lock(name)
    with ThreadPoolExecutor(1) as other:
        hold = lock.acquire()
        other.submit(hold.release).result()
        other.submit(lock.__enter__).result()
        with pytest.raises(RuntimeError, match="released already"):
            hold.release()
        lock.__exit__(None, None, None)
    with pytest.raises(RuntimeError, match="does not hold"):
        lock.release()


def test_a_hold_without_a_reference_lasts(client, cluster, name):
    client.lock(name).acquire()
    gc.collect()
    with lockstep.connect(cluster) as other:
        assert not other.lock(name).acquire(timeout=0.3)
        client.lock(name).release()
        assert other.lock(name).acquire(blocking=False)


def test_the_hold_of_a_with_statement_ends_with_its_lock_if_an_interrupt_has_skipped_the_exit(client, name):
    client.lock(name).__enter__()
    assert client.lock(name).acquire(timeout=20)


def test_closing_releases_an_acquired_lock_without_waiting_for_the_session(client, cluster, name):
    # A `close` that waited for this session would outlast the time limit of the test.
    with lockstep.connect(cluster, session_timeout=1000) as other:
        hold = other.lock(name).acquire()
    assert hold.is_lost and client.lock(name).acquire(blocking=False)


def test_any_task_releases_a_lock_even_without_awaiting_the_release(cluster, name):
    async def main():
        async with await lockstep.connect_async(cluster) as client:
            lock = client.lock(name)
            await asyncio.create_task(lock.acquire())
            assert not await lock.acquire(blocking=False)
            lock.release()
            await asyncio.create_task(lock.__aenter__())
            await lock.__aexit__(None, None, None)
            await (await lock.acquire(timeout=20)).release()

    asyncio.run(main())


def test_a_process_takes_a_lost_lock_again_only_after_its_release(processes, client, cluster, name):
    source = """
        import os, signal, sys, lockstep, pytest
        lock = lockstep.connect(sys.argv[1], session_timeout=1).lock(sys.argv[2])
        lock.acquire()
        print("holds")
        os.kill(os.getpid(), signal.SIGSTOP)
        assert not lock.acquire(timeout=0.2)
        with pytest.raises(lockstep.HoldLost):
            lock.release()
        print(lock.acquire().is_lost)
        """
    holder = processes.python(source, cluster, name)
    assert holder.stdout.readline() == "holds\n"
    with client.lock(name):
        holder.send_signal(signal.SIGCONT)
    assert holder.stdout.readline() == "False\n"


@pytest.mark.parametrize("setup", ["import gevent.monkey; gevent.monkey.patch_all()", ""], ids=["patched", "plain"])
def test_greenlets_take_turns_at_a_lock_and_meet_at_a_barrier(processes, cluster, name, setup):
    source = f"""
        {setup}
        import sys, gevent, lockstep
        client, inside = lockstep.connect(sys.argv[1]), []
        def work():
            client.barrier(sys.argv[2], 20, timeout=60)
            with client.lock(sys.argv[2], timeout=60) as hold:
                inside.append(hold)
                gevent.sleep(0.001)
                assert inside.pop() is hold
        gevent.joinall([gevent.spawn(work) for _ in range(20)], raise_error=True)
        print(gevent.wait(timeout=60))
        """
    assert processes.python(source, cluster, name).stdout.read() == "True\n"


def test_the_first_lock_of_a_client_times_out_while_the_cluster_is_silent(processes, name):
    members = processes.gallery(name)
    with lockstep.connect(name) as client:
        for member in members:
            member.send_signal(signal.SIGSTOP)
            os.waitpid(member.pid, os.WUNTRACED)
        with pytest.raises(TimeoutError, match=r"not available within 0\.1 seconds"), client.lock("a", timeout=0.1):
            pass
        for member in members:
            member.send_signal(signal.SIGCONT)
        with client.lock("a", timeout=20):
            pass


def test_an_election_names_its_leader_and_a_watcher_sees_each_leader(client, name):
    leaders = client.leaders(name)
    assert next(leaders) is None
    with pytest.raises(lockstep.TimedOut):
        leaders.next(timeout=0.05)
    with client.election(name, "ann") as hold:
        assert client.leader(name) == leaders.next(20) == lockstep.Leader("ann", hold.token)
    assert client.leader(name) is leaders.next(20) is None


def test_a_cancelled_campaign_gives_up_its_place(client, cluster, name):
    async def main():
        async with await lockstep.connect_async(cluster) as other:
            election = other.election(name, "cy")
            asyncio.get_running_loop().call_later(0.1, election.cancel)
            with pytest.raises(lockstep.Cancelled):
                await election.acquire()
            assert (await anext(await other.leaders(name))).name == "ann"

    with lockstep.connect(cluster) as other, ThreadPoolExecutor(1) as thread:
        with client.election(name, "ann"):
            election = other.election(name, "bob")
            campaign = thread.submit(election.acquire)
            asyncio.run(main())
            election.cancel()
            assert isinstance(campaign.exception(20), lockstep.Cancelled)
        with pytest.raises(lockstep.Cancelled):
            election.acquire()
        assert client.election(name, "ann").acquire(timeout=20)


def test_a_barrier_lets_its_parties_go_on_together_and_no_party_alone(client, name):
    with ThreadPoolExecutor(3) as threads:
        assert len(set(threads.map(lambda _: client.barrier(name, 3), range(3)))) == 1
    with pytest.raises(lockstep.TimedOut):
        client.barrier(name, 3, timeout=0.05)


def test_a_store_has_locks_and_teams(processes, name, tmp_path):
    processes.start([sys.executable, "-m", "lockstep", "store", "--data", tmp_path, "--port", "0"], LOCKSTEP_CLUSTER=name)
    with lockstep.connect(name) as client, client.lock("a"), client.team("a", 1) as team:
        assert team.barrier() == ("client",)


def test_a_task_that_has_lost_its_lock_is_cancelled_and_can_ask_again(processes, client, cluster, name):
    holder = processes.python(
        """
        import asyncio, sys, lockstep

        async def main():
            client = await lockstep.connect_async(sys.argv[1], session_timeout=1)
            try:
                async with client.lock(sys.argv[2]) as hold:
                    print("holds")
                    await asyncio.sleep(1000)
            except lockstep.HoldLost:
                print("lost", hold.is_lost)
            async with client.lock(sys.argv[2]):
                print("holds again")

        asyncio.run(main())
        """,
        cluster,
        name,
    )
    assert holder.stdout.readline() == "holds\n"
    holder.send_signal(signal.SIGSTOP)
    with client.lock(name):
        holder.send_signal(signal.SIGCONT)
        assert holder.stdout.readline() == "lost True\n"
    assert holder.stdout.readline() == "holds again\n"


def test_a_cancelled_wait_for_a_lock_leaves_it_free(cluster, name):
    async def main():
        async with await lockstep.connect_async(cluster) as client:
            for pause in range(60):
                try:
                    async with asyncio.timeout(pause * 1e-4), client.lock(name):
                        pass
                except TimeoutError:
                    continue
            async with client.lock(name, timeout=20):
                pass

    asyncio.run(main())


def test_a_stopped_holder_sees_the_loss_at_its_first_look(processes, client, cluster, name):
    source = """
        import os, signal, sys, lockstep
        with lockstep.connect(sys.argv[1], session_timeout=1) as client, client.lock(sys.argv[2]) as hold:
            print("holds")
            os.kill(os.getpid(), signal.SIGSTOP)
            print(hold.is_lost)
            os._exit(0)
        """
    holder = processes.python(source, cluster, name)
    assert holder.stdout.readline() == "holds\n"
    with client.lock(name):
        holder.send_signal(signal.SIGCONT)
        assert holder.stdout.readline() == "True\n"


def test_the_task_of_a_closed_loop_gives_up_its_place(client, cluster, name):
    async def wait(other):
        async with other.lock(name):
            pass

    with client.lock(name):
        loop = asyncio.new_event_loop()
        other = loop.run_until_complete(lockstep.connect_async(cluster))
        loop.run_until_complete(asyncio.wait([loop.create_task(wait(other))], timeout=0.2))
        loop.close()
        gc.collect()
    with client.lock(name, timeout=20):
        pass


def test_ctrl_c_ends_a_wait(processes, client, cluster, name):
    source = """
        import sys, lockstep
        client = lockstep.connect(sys.argv[1])
        try:
            print("waits")
            with client.lock(sys.argv[2]):
                pass
        except KeyboardInterrupt:
            print("interrupted")
        """
    with client.lock(name):
        waiter = processes.python("import signal; signal.signal(2, signal.default_int_handler)\nif 1:" + source, cluster, name)
        assert waiter.stdout.readline() == "waits\n"
        time.sleep(0.2)
        waiter.send_signal(signal.SIGINT)
        assert (waiter.stdout.read(), waiter.wait()) == ("interrupted\n", 0)


def test_a_fork_connects_anew_and_leaves_the_client_of_its_parent_alone(processes, cluster, name):
    source = """
        import asyncio, os, sys, lockstep, pytest
        async def leader():
            return await (await lockstep.connect_async(sys.argv[1])).leader(sys.argv[2])
        with lockstep.connect(sys.argv[1]) as client, client.election(sys.argv[2], "parent"):
            asyncio.run(leader())
            if not os.fork():
                own = lockstep.connect(sys.argv[1])
                with pytest.raises(lockstep.Forked, match="connect again"):
                    client.leader("a")
                print(own.leader(sys.argv[2]).name, asyncio.run(leader()).name)
                sys.exit(0)
            print(os.wait()[1], client.leader(sys.argv[2]).name)
        """
    assert processes.python(source, cluster, name).stdout.read() == "parent parent\n0 parent\n"


def test_wrong_settings_and_arguments_are_named(client, name):
    with pytest.raises(lockstep.LockstepError, match="did you mean LOCKSTEP_CALL_TIMEOUT"):
        lockstep.connect(name, cal_timeout=1)
    with pytest.raises(lockstep.TimedOut, match="No member"):
        lockstep.connect(name, join_timeout=0.05)
    with pytest.raises(ValueError, match="parties"):
        client.barrier(name, -1)
    with pytest.raises(ValueError, match="zero"):
        client.leader("a\0b")
    client.close()
    with pytest.raises(lockstep.LockstepError, match="closed"):
        client.leader(name)


def test_the_package_declares_the_functions_of_the_header():
    declared = re.findall(r"^\w+ lockstep_(\w+)\((.*)\);", HEADER.read_text(), re.M)
    assert {name: 0 if each == "void" else each.count(",") + 1 for name, each in declared} == {
        name: len(types) - 1 for name, types in _library.SIGNATURES.items()
    }


@pytest.mark.parametrize("function", [name for name, types in _library.SIGNATURES.items() if types[0] is _library.Handle and types[1:]])
def test_null_pointers_and_wrong_handles_give_errors(client, function):
    for handle in (0, 1 << 40, client._handle.value):
        arguments = [handle if kind is ctypes.c_uint64 else kind() for kind in _library.SIGNATURES[function][1:]]
        operation, result = getattr(_library.library(), f"lockstep_{function}")(*arguments), _library.Result()
        assert _library.library().lockstep_wait(operation, -1, result) == 1
        assert result.error_message or (function, handle) == ("close", client._handle.value)


def test_the_c_sample_builds_against_the_header_and_runs(processes, name, tmp_path):
    folder, program = _library.binary("").resolve(), tmp_path / "sum"
    flags = ["-Wall", "-Wextra", "-Werror", f"-I{HEADER.parent}", f"-L{folder}", f"-Wl,-rpath,{folder}", "-lLockstepLibrary"]
    subprocess.run([os.environ.get("CC", "clang"), ROOT / "Samples/Sum/sum.c", "-o", program, *flags], check=True)
    members = [processes.start([program, number], LOCKSTEP_CLUSTER=name) for number in "123"]
    assert [member.stdout.read().splitlines()[0] for member in members] == ["The sum is 6."] * 3
