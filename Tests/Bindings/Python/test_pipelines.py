import asyncio
import base64
import concurrent.futures
import os
import re
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import lockstep
import numpy as np
import pytest
from conftest import COMMAND, Processes
from lockstep._library import binary
from served import Served, eventually

from harness.ports import free_ports

APP = """
import dataclasses, os, time
import lockstep

@dataclasses.dataclass
class Answer:
    value: object
    loader: int
    worker: int

@lockstep.stage(batch=8, workers=(1, 3), timeout=2)
def act(orders):
    for order in orders:
        if order == "raise":
            raise ValueError("no such order")
        if order == "die":
            os._exit(9)
        time.sleep({"hang": 1000, "rest": 0.5}.get(order, 0.002))
    return [KeyError(order) if order == "return" else (lambda: 0) if order == "lambda" else order for order in orders]

@lockstep.stage(batch=8)
async def double(values):
    for value in values:
        if hasattr(value, "shape"):
            value += value
    return values

@lockstep.stage(batch=8)
class Join:
    def __init__(self):
        self.loader = os.getpid()

    def __call__(self, orders, values):
        return [Answer(value, self.loader, os.getpid()) for value in values]

@lockstep.pipeline
def app(order: str, value: bytes = None):
    return Join(act(order), double(value))
"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("app")
    with Processes() as processes, pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        yield Served(processes, folder, APP)


@pytest.fixture
def remote(served):
    with lockstep.connect(served.cluster) as client:
        yield client.pipeline("app")


def test_a_pipeline_runs_in_this_process_and_refuses_logic_between_its_stages():
    double = lockstep.stage(lambda values: [2 * value for value in values])
    add = lockstep.stage(name="add")(lambda lefts, rights: [left + right for left, right in zip(lefts, rights, strict=True)])
    assert lockstep.pipeline(lambda a, *, b=1: add(double(a), b))(5) == 11
    assert double([1, 2]) == [2, 4]
    for wrong in [lambda a: a, lambda a: add(a, 1), lambda a: double(a) if a else a, lambda a: double(a[0]), lambda *a: double(a)]:
        with pytest.raises(TypeError, match=r"stage|parameter"):
            lockstep.pipeline(wrong)


def test_a_stage_that_would_never_run_is_refused():
    check, answer = (lockstep.stage(name=name)(lambda texts: texts) for name in ("check", "answer"))
    inner = lockstep.pipeline(lambda text: check(text))
    for wrong in [
        lambda text: (check(text), answer(text))[1],
        lambda text: (result := answer(text), check(result))[0],
        lambda text: (check([text]), answer(text))[1],
        lambda text: (inner(text), answer(text))[1],
    ]:
        with pytest.raises(TypeError, match='stage "check"'):
            lockstep.pipeline(wrong)
    assert lockstep.pipeline(lambda text: answer(inner(text))).stages == [check, answer]


def test_the_results_of_a_batch_are_a_list_or_the_rows_of_an_array(processes, tmp_path):
    source = """
        import lockstep, numpy

        @lockstep.stage(workers=1)
        def make(kinds):
            return {"list": [[1]], "array": numpy.ones((1, 1)), "generator": ([1] for _ in kinds), "tuple": ([1],)}[kinds[0]]

        app = lockstep.pipeline(name="app")(lambda kind: make(kind))
        """
    served = Served(processes, tmp_path, source)
    assert served.post({"kind": "list"}) == served.post({"kind": "array"}) == (200, [1])
    for kind in ["generator", "tuple"]:
        status, answer = served.post({"kind": kind})
        assert status == 500 and f"has returned a {kind}" in answer["error"]["message"]
    lazy = lockstep.stage(lambda values: iter(values))
    with pytest.raises(TypeError, match="Return a list"):
        lockstep.pipeline(lambda value: lazy(value))(1)


def test_http_drops_no_field_of_a_request_and_no_entry_of_a_result(processes, tmp_path):
    source = """
        from __future__ import annotations
        import lockstep, typing

        @lockstep.stage(workers=1)
        def show(*inputs):
            (value,) = [values[0] for values in inputs if values[0] is not None]
            return [{1: "a", "1": "b"} if value == "clash" else repr(value)]

        @lockstep.pipeline
        def app(pages: typing.Sequence[bytes] = None, pair: tuple[int, str] = None, named: dict[int, bytes] = None, count: int = None,
                plain=None):
            return show(pages, pair, named, count, plain)
        """
    served = Served(processes, tmp_path, source)

    def form(name, *files):
        parts = [f'--x\r\nContent-Disposition: form-data; name="{name}"; filename="a"\r\n\r\n{each}\r\n' for each in files]
        return served.post("".join([*parts, "--x--\r\n"]).encode(), Content_Type="multipart/form-data; boundary=x")

    assert form("pages", "a", "b", "c") == (200, "[b'a', b'b', b'c']")
    assert form("pages", "hi") == served.post({"pages": ["aGk="]}) == (200, "[b'hi']")
    assert served.post(b"pair=1&pair=2", Content_Type="application/x-www-form-urlencoded") == (200, "(1, '2')")
    assert served.post({"named": {"1": "aGk="}}) == (200, "{1: b'hi'}")
    for wrong in [("plain", "a", "b"), ("count", 1, 2), ("count", 1.5), ("pair", 1)]:
        assert form(*wrong)[0] == 400
    assert served.post(b'{"count": 1, "count": 2}')[0] == 400
    assert served.post({"plain": 1}, "?count=2")[0] == 400
    status, answer = served.post({"plain": "clash"})
    assert status == 500 and "two keys" in answer["error"]["message"]


def test_a_bad_request_fails_alone_with_the_traceback_of_its_worker(served):
    async def main():
        async with await lockstep.connect_async(served.cluster) as client:
            remote = client.pipeline("app")
            return await asyncio.gather(*(remote(order, number) for number, order in enumerate(orders)), return_exceptions=True)

    orders = ["fine", "fine", "raise", "fine", "return", "lambda", "fine", "die", "fine"] * 2
    kinds = {"raise": lockstep.StageFailed, "return": lockstep.StageFailed, "lambda": lockstep.StageFailed, "die": lockstep.SetAside}
    answers = asyncio.run(main())
    for number, (order, answer) in enumerate(zip(orders, answers, strict=True)):
        assert answer.value == number if order == "fine" else type(answer) is kinds[order]
    assert str(answers[2]) == 'The stage "act" has failed: ValueError: no such order'
    assert 'raise ValueError("no such order")' in answers[2].__notes__[0]


def test_large_arrays_can_be_changed_and_kept_while_further_requests_pass(remote):
    arrays = [np.full((300, 1001), number, np.float32) for number in range(80)]
    kept = [remote("fine", array.T if number % 2 else array[::2]).value for number, array in enumerate(arrays)]
    for number, (array, result) in enumerate(zip(arrays, kept, strict=True)):
        assert (array == number).all() and (result == 2 * number).all() and result.flags.aligned
        assert result.shape == ((1001, 300) if number % 2 else (150, 1001))


def test_small_arrays_keep_their_type_and_shape(remote):
    for array in [
        np.eye(3, 2).T,
        np.array(3),
        np.zeros((0, 2)),
        np.ones(2, ">i2"),
        np.ones(2, object),
        np.ones(2, "m8[s]"),
        np.ones(2, bool),
    ]:
        result = remote("fine", array).value
        assert result.dtype == array.dtype and np.array_equal(result, array + array)


def test_tensors_keep_their_type_and_shape(remote):
    torch = pytest.importorskip("torch")
    large = torch.arange(60_000.0).reshape(3, -1)
    for tensor in [large[1], large.T, large.bfloat16(), large[:1, :1].T, torch.tensor(3), torch.zeros(0, 2)]:
        result = remote("fine", tensor).value
        assert result.dtype == tensor.dtype and torch.equal(result, tensor + tensor)


def test_the_model_is_loaded_once_and_a_killed_worker_is_replaced(served, remote):
    first = remote("fine", 1)
    os.kill(first.worker, signal.SIGKILL)
    second = remote("fine", 1)
    assert first.loader == second.loader and len({first.loader, first.worker, second.worker}) == 3


def test_deadlines_wrong_calls_and_a_worker_that_hangs(served, remote):
    with pytest.raises(lockstep.Mismatch, match="takes 2 arguments, not 1"):
        remote("fine")
    before = set(served.processes("w:act"))
    with pytest.raises(lockstep.TimedOut, match='stage "act"'):
        remote.within(1)("hang", 1)
    eventually(lambda: before - set(served.processes("w:act")))
    with lockstep.connect(served.cluster) as client, pytest.raises(lockstep.TimedOut, match="No worker has announced"):
        client.pipeline("other").within(1)(1)


def test_http_takes_json_and_forms_and_names_each_mistake(served):
    encoded = base64.b64encode(b"\0\xff").decode()
    assert served.post({"order": "fine", "value": encoded})[1]["value"] == encoded
    form = b'--x\r\nContent-Disposition: form-data; name="order"\r\n\r\nfine\r\n'
    form += b'--x\r\nContent-Disposition: form-data; name="value"; filename="a"\r\n\r\n\0\xff\r\n--x--\r\n'
    assert served.post(form, Content_Type="multipart/form-data; boundary=x")[1]["value"] == encoded
    for body in [{}, [], b"{", {"order": "fine", "other": 1}, {"order": "fine", "value": "?"}, {"order": 1}, {"order": None}]:
        assert served.post(body)[0] == 400
    assert served.post({"order": "raise"}) == (
        500,
        {"error": {"code": "stageFailed", "message": 'The stage "act" has failed: ValueError: no such order'}},
    )
    assert served.post({"order": "rest"}, Lockstep_Timeout="0.05")[0] == 504


def test_http_converts_optional_parameters_and_keeps_the_labels_of_tables(processes, tmp_path):
    source = """
import lockstep

class Table(list):
    def to_dict(self):
        return {"size": self[0]}

@lockstep.stage()
def measure(pictures):
    return [Table([len(picture or b"")]) for picture in pictures]

@lockstep.pipeline
def app(picture: bytes | None):
    return measure(picture)
"""
    served = Served(processes, tmp_path, source)
    assert [served.post({"picture": picture}) for picture in ["aGk=", None]] == [(200, {"size": 2}), (200, {"size": 0})]


def test_the_article_survives_triple_load_and_killed_workers_in_one_view(processes, tmp_path):
    article = (Path(__file__).parents[3] / "docs/pipelines/README.md").read_text()
    served = Served(processes, tmp_path, re.search(r"```python\n(.*?)```", article, re.S)[1])
    view, most = served.status()["view"], 0

    def ask(number):
        assert served.post({"text": f"good {number} good bad"}) == (200, {"words": 4, "mood": 1, "first": f"good {number}"})

    for threads in [4, 12]:
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            for number, _ in enumerate(pool.map(ask, range(50 * threads))):
                most = max(most, len(workers := served.processes("w:")))
                if threads == 12 and number % 200 == 100:
                    for worker in workers:
                        os.kill(worker, signal.SIGKILL)
    eventually(lambda: [entry["table"]["rows"][0]["values"][3:] for entry in served.status()["gauges"][:1]] == [[800, 0, 0, 0, 0]])
    assert served.status()["view"] == view and most > 6


def test_requests_outlive_the_member_and_the_fork_servers_and_the_command_ends_in_order(processes, tmp_path, monkeypatch):
    served = Served(processes, tmp_path, APP, LOCKSTEP_SERVE_TOKEN="secret")
    monkeypatch.syspath_prepend(tmp_path)
    assert served.post({"order": "fine"})[0] == 401
    with lockstep.connect(served.cluster) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        remote = client.pipeline("app")
        for prefix in ["lockstep-member", "lockstep-front", "s:", "lockstep-rel"]:
            answers = [pool.submit(remote, "rest", number) for number in range(3)]
            for process in served.processes(prefix):
                os.kill(process, signal.SIGKILL)
            assert [answer.result().value for answer in answers] == [0, 1, 2]
    descendants = served.processes("")
    with socket.create_connection(("127.0.0.1", served.port)) as connection:
        request = (
            b"POST / HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer secret\r\nContent-Type: application/json\r\nContent-Length: 16\r\n\r\n"
        )
        connection.sendall(request + b'{"order":"rest"}')
        served.post({"order": "fine"}, Authorization="Bearer secret")
        served.process.terminate()
        assert connection.recv(100).startswith(b"HTTP/1.1 200")
    assert served.process.wait() == 0
    eventually(lambda: not any(os.path.exists(f"/proc/{process}/exe") for process in descendants))


def test_three_hosts_serve_again_after_two_of_their_members_have_restarted_at_once(processes, tmp_path):
    source = "import lockstep\nsame = lockstep.stage(name='s')(lambda x: x)\napp = lockstep.pipeline(name='app')(lambda x: same(x))"
    seeds = [f"127.0.0.1:{free_ports(2)[0]}" for _ in range(3)]

    def start(number):
        (folder := tmp_path / str(number)).mkdir()
        settings = {"CLUSTER": f"three-{os.getpid()}", "NAME": f"m{number}", "EXPECTING": "3", "FABRIC": "tcp", "SECURITY": "plaintext"}
        settings |= {"LISTEN": seeds[number], "SEEDS": ",".join(seeds)}
        return Served(processes, folder, source, **{f"LOCKSTEP_{name}": value for name, value in settings.items()})

    with concurrent.futures.ThreadPoolExecutor() as pool:
        hosts = list(pool.map(start, range(3)))
        members = [host.processes("lockstep-member")[0] for host in hosts[:2]]
        assert hosts[2].is_healthy()
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for member in members:
                os.kill(member, number)
        eventually(lambda: not hosts[2].is_healthy())
        assert hosts[0].post({"x": 1}) == (200, 1)
        eventually(hosts[2].is_healthy)


def test_a_frozen_worker_is_replaced_although_the_dispatcher_changes(processes, tmp_path):
    served = Served(
        processes,
        tmp_path,
        "import lockstep\nsame = lockstep.stage(name='s', workers=1)(lambda x: x)\napp = lockstep.pipeline(name='app')(lambda x: same(x))",
    )
    assert served.post({"x": 1}) == (200, 1)
    time.sleep(0.5)
    (worker,) = served.processes("w:")
    os.kill(worker, signal.SIGSTOP)
    os.kill(*served.processes("lockstep-member"), signal.SIGKILL)
    eventually(lambda: worker not in served.processes("w:"))
    assert served.post({"x": 2}) == (200, 2)


def test_the_command_without_the_wheel_reads_the_settings_file_and_ends_at_a_signal(processes, tmp_path, name):
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "settings").write_text(f"# A comment.\nLOCKSTEP_CLUSTER = '{name}'\n")
    command = [binary("lockstep"), "serve", tmp_path / "app.py", f"--port={free_ports(2)[0]}", "--timeout=5s"]
    process = processes.start(command, LOCKSTEP_SETTINGS_FILE=f"{tmp_path}/settings", PATH=os.path.dirname(sys.executable))
    assert f'runs in the cluster "{name}"' in process.stdout.readline()
    process.terminate()
    assert process.wait(60) == 0


def test_a_command_without_stages_only_serves_http(processes, tmp_path):
    assert Served(processes, tmp_path, APP, "--stages=").post({"order": "fine"}, Lockstep_Timeout="0.2")[0] == 504


def test_a_stage_that_starts_threads_is_loaded_by_each_worker_of_another_clusters_client(processes, tmp_path, name, monkeypatch):
    source = APP.replace(
        "self.loader = os.getpid()",
        "import ctypes; c = ctypes.CDLL(None); self.loader = os.getpid(); "
        "c.pthread_create(ctypes.byref(ctypes.c_ulong()), None, c.pause, None)",
    )
    monkeypatch.syspath_prepend(tmp_path)
    with lockstep.join(name, "a", expecting=1), lockstep.connect(name) as client:
        Served(processes, tmp_path, source, "--client", "--no-http", LOCKSTEP_CLUSTER=name)
        answer = client.pipeline("app")("fine", 1)
        assert answer.loader == answer.worker


@pytest.mark.parametrize("place", ["self.loader = os.getpid()", "import lockstep"], ids=["loading", "import"])
def test_workers_never_share_a_connection(processes, tmp_path, place):
    source = APP.replace(place, f"{place}; import socket; globals()['link'] = socket.socketpair(); globals()['opener'] = os.getpid()")
    served = Served(processes, tmp_path, source.replace("Answer(value, self.loader,", "Answer(value, opener,"))
    _, answer = served.post({"order": "fine"})
    assert answer["loader"] == answer["worker"]


def test_forks_read_a_file_from_their_own_positions(processes, tmp_path):
    source = APP.replace("self.loader = os.getpid()", "self.loader = os.getpid(); self.file = open(__file__, 'rb', 0)")
    served = Served(processes, tmp_path, source.replace("Answer(value,", "Answer(self.file.read(10).decode(),"))
    _, first = served.post({"order": "fine"})
    os.kill(first["worker"], signal.SIGKILL)
    _, second = served.post({"order": "fine"})
    assert first["value"] == second["value"] == APP[:10] and first["loader"] == second["loader"]


@pytest.mark.parametrize(
    ("source", "options", "text", "code"),
    [
        ("", [], "Define one with", os.EX_CONFIG),
        (APP, ["--bind=0.0.0.0"], "needs a token", os.EX_CONFIG),
        (APP, ["--stages=other"], "the stages of the pipeline are", os.EX_CONFIG),
        (APP, ["--no-http", "--timeout=1s"], "--timeout has no effect", os.EX_CONFIG),
        (APP, ["--client", "--monitoring=127.0.0.1:1"], "--monitoring has no effect", os.EX_CONFIG),
        (APP.replace("batch=8", "batch=0"), [], "`batch` is 0", 1),
        (APP.replace("self.loader = os.getpid()", "open('missing.model')"), [], "missing.model", 1),
    ],
    ids=["no pipeline", "no token", "wrong stage", "no HTTP", "no member", "wrong option", "no model"],
)
def test_the_command_ends_with_the_cause_if_it_cannot_start(tmp_path, source, options, text, code):
    (tmp_path / "app.py").write_text(source)
    ended = subprocess.run([*COMMAND, "serve", tmp_path / "app.py", f"--port={free_ports(2)[0]}", *options], capture_output=True, text=True)
    assert ended.returncode == code and text in ended.stderr
