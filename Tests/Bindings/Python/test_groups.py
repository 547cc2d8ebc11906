import asyncio
import base64
import dataclasses
import datetime
import os
import pickle
import signal
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import lockstep
import pytest
from lockstep import wire


@pytest.fixture
def gallery(client, actors):
    return client.group(actors.Gallery)


@pytest.fixture
def exhibit(actors):
    a = actors
    inner = a.Exhibit(
        id=uuid.uuid4(),
        unit_price=255,
        ratio=0.5,
        wide=-(2**127),
        color=a.Color.DARK_BLUE,
        level=a.Level.HIGH,
        shape=a.ShapePair(a.ShapeCircle(2), a.ShapeEmpty()),
        label=a.Label("é" * 40),
        made=datetime.datetime(1999, 12, 31, 1, 2, 3, 4, datetime.UTC),
        pause=datetime.timedelta(days=-3, microseconds=1),
        data=b"",
        list=[a.Point(1, 2)],
        paths={(), (a.Point(300, 0), a.Point(-1, 0))},
        class_={200: {"b": True, "aa": False}, -1: {}},
        range=[1, 5],
        parts=[],
    )
    return dataclasses.replace(inner, parts=[inner], data=b"\0\xff", note="fragile")


def test_every_kind_of_value_comes_back_from_swift(gallery, exhibit):
    assert gallery.echo_exhibit(exhibit) == exhibit


def test_a_generic_struct_keeps_its_nil(gallery, actors):
    assert gallery.open(actors.BoxOptionalInt(None)) is None


@pytest.mark.parametrize("value", [None, wire.Some(None), 5])
def test_nested_optionals_keep_their_nils_apart(gallery, value):
    assert gallery.echo_nested(value) == value


def test_a_value_of_40_megabytes_comes_back(gallery):
    data = os.urandom(40 << 20)
    assert gallery.echo(data) == data


def test_queries_see_updates(gallery):
    assert gallery.set(total=5) is None
    assert (gallery.add(2), gallery.total(), gallery.reading("local").within(5).total()) == (7, 7, 7)


def test_errors_of_methods_are_exceptions(gallery, actors):
    with pytest.raises(actors.RefusalTooMuch) as typed:
        gallery.take(11)
    assert isinstance(typed.value, actors.Refusal) and pickle.loads(pickle.dumps(typed.value)).limit == 10
    with pytest.raises(actors.ExcuseTired):
        gallery.rest()
    with pytest.raises(lockstep.UntypedMethodError, match="closed") as untyped:
        gallery.close()
    assert untyped.value.value == {"closed": {}}


def test_a_wrong_argument_is_named_and_nothing_runs(gallery, exhibit):
    total = gallery.total()
    with pytest.raises(OverflowError, match="In add, amount is 2147483648; it must be from"):
        gallery.add(2**31)
    with pytest.raises(TypeError, match=r"exhibit.unit_price is of type str"):
        gallery.echo_exhibit(dataclasses.replace(exhibit, unit_price="1"))
    with pytest.raises(lockstep.Error, match="decod"):
        gallery.count({"\u00e9", "e\u0301"})
    assert gallery.total() == total


@pytest.mark.parametrize("actor", ["Gallery", "Tills"])
def test_a_module_that_no_longer_fits_says_so(client, actors, actor):
    class Outdated(getattr(actors, actor)):
        present = getattr(actors, actor)._actor
        schema = base64.b64decode(present.schema).replace(wire.encode("Int", str), wire.encode("Old", str), 1)
        _actor = dataclasses.replace(present, schema=base64.b64encode(schema))

    with pytest.raises(lockstep.SchemaMismatch, match=r"is Old on the client.*lockstep schema --python"):
        client.group(Outdated)


def test_calls_by_key_reach_their_shards(client, actors, name):
    tills = client.group(actors.Tills)
    for number in range(40):
        tills.move(number, f"{name}-payer", f"{name}-{number}")
        tills.visit(1000 + number, actors.Seat(number))
    assert [tills.balance(f"{name}-{number}") for number in range(40)] == list(range(40))
    # A query of keys in several shards fails unless its keys have the bytes that they have in Swift.
    assert tills.visits([*range(1000, 1040), -5], actors.Seat(7)) == [1] * 40 + [None, 1007]
    assert len(totals := tills.total()) == 4 and sum(totals) == 0
    with pytest.raises(actors.ExcuseTired):
        tills.balance("nobody")


def test_a_subscript_calls_the_actor_of_a_key(client, actors):
    tickets = client.group(actors.Ticket)
    ids = [uuid.uuid4() for _ in range(20)]
    assert [tickets[id].add(number) for number, id in enumerate(ids)] == list(range(20))
    assert [tickets.within(20)[id].total(other=ids[1]) for id in ids] == list(range(1, 21))
    assert client.group(actors.Visitor)["Zoë"].greet(key="Hello") == "Hello, Zoë"
    lockers = client.group(actors.Locker)
    assert [lockers[number].equals(lockers[-7].itself()) for number in (-7, 7)] == [True, False]
    with pytest.raises(TypeError, match="the key"):
        tickets[7].add(1)
    with pytest.raises(TypeError):
        iter(lockers)


def test_a_subscript_works_with_asyncio(cluster, actors):
    async def add():
        async with await lockstep.connect_async(cluster) as client:
            ticket = (await client.group(actors.AsyncTicket))[uuid.uuid4()]
            return await asyncio.gather(*(ticket.add(1) for _ in range(5)))

    assert sorted(asyncio.run(add())) == [1, 2, 3, 4, 5]


def test_a_shard_can_be_watched(client, actors, name):
    tills = client.group(actors.Tills)
    watches, seen = [tills.changes(shard=shard) for shard in range(4)], []
    tills.move(1, name, name)
    for watch in watches:
        try:
            seen.append(watch.next(timeout=1).value)
        except lockstep.TimedOut:
            continue
    assert seen == [name]


def test_a_watch_resumes_after_a_cursor(client, actors):
    gallery = client.group(actors.Gallery)
    changes = gallery.changes()
    totals = [gallery.add(1) for _ in range(2)]
    cursor = next(changes).cursor
    for start in (cursor, lockstep.Cursor.end_of(cursor.version)):
        assert next(client.group(actors.Gallery).changes(after=start)).value.total == totals[1]
    foreign = lockstep.Cursor(cursor.version, cursor.index, cursor.history ^ 1)
    assert isinstance(next(client.group(actors.Gallery).changes(after=foreign)), lockstep.Lagged)
    with pytest.raises(TypeError, match="cursor of a change"):
        gallery.changes(after=cursor.version)


def test_updates_run_once_and_a_watch_misses_none_while_members_die(processes, actors, name):
    members = processes.gallery(name)
    with lockstep.connect(name) as client, ThreadPoolExecutor(4) as threads:
        gallery = client.group(actors.Gallery)
        changes = gallery.changes()

        def add(number):
            if number in (100, 200):
                members[number // 100 - 1].kill()
            return gallery.add(1)

        assert sorted(threads.map(add, range(300))) == list(range(1, 301))
        assert [next(changes).value.total for _ in range(300)] == list(range(1, 301))


@pytest.mark.parametrize("victim", range(3))
def test_updates_of_several_shards_survive_the_death_of_a_member(processes, actors, name, victim):
    members = processes.gallery(name)
    with lockstep.connect(name) as client, ThreadPoolExecutor(3) as threads:
        tills = client.group(actors.Tills)
        # Each of these keys is in another shard. The stopped member keeps the client's requests open until its death.
        assert [tills.move(0, key, key) for key in "abcd"] == [None] * 4
        members[victim].send_signal(signal.SIGSTOP)
        moves = threads.map(lambda payee: tills.move(1, "b", payee), "acd")
        time.sleep(0.2)
        members[victim].kill()
        assert len(list(moves)) == 3
        assert tills.balance("b") == -3


def test_an_update_without_any_time_is_not_sent(gallery):
    total = gallery.total()
    with pytest.raises(lockstep.NotExecuted):
        gallery.within(1e-9).add(1)
    assert gallery.total() == total


def test_an_update_past_its_deadline_has_an_outcome_to_ask_for(processes, actors, name):
    members = processes.gallery(name)
    with lockstep.connect(name) as client:
        gallery = client.group(actors.Gallery)
        members[0].send_signal(signal.SIGSTOP)
        with pytest.raises(lockstep.OutcomeUnknown) as unknown:
            gallery.within(0.1).add(1)
        members[0].send_signal(signal.SIGCONT)
        assert (gallery.outcome(unknown.value), gallery.total()) in [("executed", 1), ("notExecuted", 0)]


def test_tasks_call_together_and_a_cancelled_wait_loses_no_change(cluster, actors):
    async def main():
        async with await lockstep.connect_async(cluster) as client:
            gallery = await client.group(actors.AsyncGallery)
            await gallery.set(0)
            changes, totals = await gallery.changes(), []
            adding = asyncio.gather(*(gallery.add(1) for _ in range(500)))
            while len(totals) < 500:
                try:
                    async with asyncio.timeout(len(totals) % 3 * 1e-5):
                        totals.append((await anext(changes)).value.total)
                except TimeoutError:
                    totals.append((await anext(changes)).value.total)
            assert totals == await adding == list(range(1, 501))

    asyncio.run(main())


def test_the_generated_module_passes_mypy(actors, tmp_path):
    use = tmp_path / "use.py"
    use.write_text("import lockstep, actors\ntext: str = lockstep.connect().group(actors.Gallery).add('1')\n")
    result = subprocess.run([sys.executable, "-m", "mypy", "--strict", actors.__file__, use], capture_output=True, text=True)
    assert "Found 2 errors in 1 file" in result.stdout and result.stdout.count("use.py:2") == 2, result.stdout
