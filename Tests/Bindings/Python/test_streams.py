import asyncio
import functools
import itertools
import json
import os
import re
import signal
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lockstep
import pytest
from conftest import Processes
from served import Served, eventually

APP = """
import itertools, os, lockstep

made = 0

def pieces(order, count):
    global made
    if count < 0:
        raise lockstep.BadInput("The count is negative.")
    for made in range(count):
        yield bytes(300_000) if order == "large" else [os.getpid(), made]
    if order == "raise":
        raise KeyError("late")

@lockstep.stage(workers=1, batch=4)
def generate(orders, counts):
    return [made if order == "made" else pieces(order, count) for order, count in zip(orders, counts)]

@lockstep.pipeline(path="/v1/count")
def app(order: str, count: int = 10**9):
    "Counts."
    return generate(order, count)
"""
ENDLESS = 10**9


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with Processes() as processes:
        yield Served(processes, tmp_path_factory.mktemp("app"), APP)


@pytest.fixture
def remote(served):
    with lockstep.connect(served.cluster) as client:
        yield client.pipeline("app")


def events(served, path="/v1/count", **fields):
    request = urllib.request.Request(
        f"http://127.0.0.1:{served.port}{path}", json.dumps(fields).encode(), {"Content-Type": "application/json"}
    )
    return urllib.request.urlopen(request, timeout=60)


def test_each_caller_of_a_batch_gets_its_own_pieces_in_order(served, remote):
    async def main():
        async def count_to(count):
            return [number async for _, number in await pipeline("", count)]

        async with await lockstep.connect_async(served.cluster) as client:
            pipeline = client.pipeline("app")
            return await asyncio.gather(*map(count_to, counts))

    counts = [0, 1, 200, 3, 0, 70]
    expected = [list(range(count)) for count in counts]
    assert asyncio.run(main()) == [[number for _, number in remote("", count)] for count in counts] == expected


@pytest.mark.parametrize(("order", "window"), [("", 64), ("large", 4)])
def test_a_stream_waits_for_its_caller_and_ends_when_the_caller_leaves(served, remote, order, window):
    stream = remote.within(1)(order, ENDLESS)
    assert remote("made", 0) == window - 1
    with pytest.raises(lockstep.TimedOut):
        list(stream)
    next(remote.within(1000)(order, ENDLESS))
    assert remote("made", 0) <= window
    events(served, order=order).close()
    assert list(remote.within(20)("", 0)) == []


def test_an_error_ends_a_stream_after_its_pieces_and_bad_input_gives_400(served, remote):
    stream = remote("raise", 1)
    assert next(stream)[1] == 0
    with pytest.raises(lockstep.StageFailed, match="late"):
        next(stream)
    with events(served, order="raise", count=1) as response:
        assert re.fullmatch(rb'data: \[\d+, 0\]\n\nevent: error\ndata: {"error": {"code": "stageFailed".*\n\n', response.read())
    with pytest.raises(lockstep.BadInput):
        remote("", -1)
    assert served.post({"order": "", "count": -1}) == (400, {"error": {"code": "badInput", "message": "The count is negative."}})


@pytest.mark.parametrize("victim", ["w:", "lockstep-member"])
def test_a_death_ends_a_stream_with_an_error_and_never_with_other_pieces(served, remote, victim):
    stream = remote("", ENDLESS)
    worker, _ = next(stream)
    os.kill(*served.processes(victim), signal.SIGKILL)
    with pytest.raises(lockstep.Interrupted):
        for number in itertools.count(1):
            assert next(stream) == [worker, number]
    assert len(list(remote("", 3))) == 3


def test_a_stream_ends_in_its_own_version_while_the_next_version_serves(served, remote):
    stream = remote("", 500)
    worker, _ = next(stream)
    (front,) = served.processes("lockstep-front")
    served.reload(APP)
    eventually(lambda: front not in served.processes(""))
    assert next(remote("", 1))[0] != worker
    assert list(stream) == [[worker, number] for number in range(1, 500)]
    served.wait_for_update()


def test_the_port_describes_itself(served):
    with urllib.request.urlopen(f"http://127.0.0.1:{served.port}/openapi.json", timeout=60) as response:
        call = json.load(response)["paths"]["/v1/count"]["post"]
    schema = call["requestBody"]["content"]["application/json"]["schema"]
    assert schema["properties"] == {"order": {"type": "string"}, "count": {"type": "integer", "default": ENDLESS}}
    assert schema["required"] == ["order"] and call["description"] == "Counts."


def test_the_batches_of_an_async_stage_overlap_and_a_withdrawn_batch_is_cancelled(processes, tmp_path):
    source = """
        import asyncio, lockstep
        barrier = asyncio.Barrier(20)

        @lockstep.stage(workers=1)
        async def meet(waits):
            return [await barrier.wait() if waits[0] else barrier.n_waiting]

        app = lockstep.pipeline(name="app")(lambda waits: meet(waits))
        """

    async def main():
        async with await lockstep.connect_async(served.cluster) as client:
            remote = client.pipeline("app")
            assert sorted(await asyncio.gather(*(remote(True) for _ in range(20)))) == list(range(20))
            waiting = asyncio.create_task(remote.within(1000)(True))
            for expected in (1, 0):
                while await remote(False) != expected:
                    pass
                waiting.cancel()

    served = Served(processes, tmp_path, source)
    asyncio.run(main())


def test_a_plain_generator_that_waits_holds_up_no_other_stream_and_keeps_its_thread(processes, tmp_path):
    source = """
        import contextvars, threading, lockstep
        barrier, model = threading.Barrier(3), contextvars.ContextVar("model")
        model.set("loaded")

        def pieces():
            for _ in range(5):
                barrier.wait(60)
                yield threading.get_ident(), model.get()

        generate = lockstep.stage(name="generate", workers=1, concurrency=3)(lambda numbers: [pieces() for _ in numbers])
        app = lockstep.pipeline(name="app")(lambda number: generate(number))
        """
    with lockstep.connect(Served(processes, tmp_path, source).cluster) as client, ThreadPoolExecutor(3) as callers:
        streams = list(callers.map(lambda number: list(client.pipeline("app")(number)), range(3)))
    assert [each == [each[0]] * 5 for each in streams] == [True] * 3


def test_the_stream_of_the_article(processes, tmp_path):
    article = (Path(__file__).parents[3] / "docs/pipelines/README.md").read_text().partition("## Stream a result")[2]
    source, output = re.search(r"```python\n(.*?)```.*?```console\n.*?\n(.*?)```", article, re.S).groups()
    with events(Served(processes, tmp_path, source), "/", prompt="to be") as response:
        assert response.read().decode() == output + "\n"


@pytest.mark.timeout(400)
def test_the_openai_package_streams_from_the_sample_and_notices_a_dead_worker(processes, tmp_path, capsys):
    openai = pytest.importorskip("openai")
    sample = Path(__file__).parents[3] / "Samples/Chat"
    served = Served(processes, tmp_path, (sample / "chat.py").read_text())
    program = re.search(r"```python\n(.*?)```", (sample / "README.md").read_text(), re.S)[1]
    exec(program.replace("8000", str(served.port)), names := {})
    create = functools.partial(names["client"].chat.completions.create, model=names["chunk"].model, temperature=0)
    assert "Paris" in capsys.readouterr().out == create(messages=names["messages"]).choices[0].message.content
    with pytest.raises(openai.BadRequestError, match="at least one message"):
        create(messages=[], stream=True)
    story = create(messages=[{"role": "user", "content": "Tell me a long story."}], stream=True)
    for worker in served.processes("w:"):
        os.kill(worker, signal.SIGKILL)
    with pytest.raises(openai.APIError, match="interrupted"):
        list(story)
