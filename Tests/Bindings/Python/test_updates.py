import concurrent.futures
import contextlib
import ctypes
import http.client
import json
import os
import signal
import threading

import lockstep
import numpy
import pytest
from lockstep._values import _PIECE, Pieces, decode
from served import Served, eventually

APP = """
import lockstep, time
WORDS = {words!r}

@lockstep.stage(workers=(1, 2))
def encode(words):
    return [WORDS.index(word) for word in words]

@lockstep.stage(workers=(1, 2), shares_memory={shares_memory})
class Decode:
    def __init__(self):
        {loading}

    def __call__(self, numbers):
        time.sleep(0.005)
        return [(WORDS[number], WORDS[0]) for number in numbers]

@lockstep.pipeline
def app(word: str{parameters}):
    return Decode(encode(word))
"""


def source(first, loading="pass", parameters="", shares_memory=None):
    """Each version has the word "yes" at another place, and answers with its first word."""
    return APP.format(words=[first] * len(first) + ["yes"], loading=loading, parameters=parameters, shares_memory=shares_memory)


@contextlib.contextmanager
def load(*hosts):
    """Sends requests on kept and on new connections, and yields the versions that have answered. No request may fail."""
    versions = []
    has_ended = threading.Event()

    def ask(host, keeps_connection):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", host.port, timeout=60)) as connection:
            while not has_ended.is_set():
                connection.request("POST", "/", '{"word": "yes"}', {"Content-Type": "application/json"})
                word, version = answer = json.load(connection.getresponse())
                assert word == "yes", answer
                versions.append(version)
                if not keeps_connection:
                    connection.close()

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        callers = [pool.submit(ask, host, keeps) for host in hosts for keeps in (True, True, False)]
        try:
            yield versions
        finally:
            has_ended.set()
        for caller in callers:
            caller.result()


def test_new_code_and_new_parameters_take_over_under_load(processes, tmp_path):
    served = Served(processes, tmp_path, source("a"))
    with load(served) as versions:
        for first, parameters in [("bb", ""), ("ccc", ", more: int = 1"), ("a", ""), ("a", "")]:
            served.reload(source(first, parameters=parameters))
            served.wait_for_update()
            assert versions[-1] == first


@pytest.mark.parametrize("shares_memory", [None, False])
def test_the_old_version_stays_and_keeps_its_code_if_the_new_version_cannot_be_loaded(processes, tmp_path, capfd, shares_memory):
    # With a thread, each new worker has to import the file.
    thread = "import threading; threading.Thread(target=time.sleep, args=[999], daemon=True).start()"
    served = Served(processes, tmp_path, source("a") + ("" if shares_memory is None else thread))
    with load(served) as versions:
        for loading in ["(", "open('missing.model')", "import os; os.abort()"]:
            served.reload(source("bb", loading, shares_memory=shares_memory))
            eventually(lambda: "the former version stays" in capfd.readouterr().err)
        for worker in served.processes("w:"):
            os.kill(worker, signal.SIGKILL)
        assert served.post({"word": "yes"}) == (200, ["yes", "a"])
    assert set(versions) == {"a"}


def test_a_further_host_takes_over_and_hands_back_when_it_ends(processes, tmp_path):
    old = Served(processes, tmp_path / "old", source("a"))
    with load(old) as versions:
        new = Served(processes, tmp_path / "new", source("bb"), "--client", LOCKSTEP_CLUSTER=old.cluster)
        eventually(lambda: versions[-10:] == ["bb"] * 10)
        new.process.terminate()
        eventually(lambda: versions[-10:] == ["a"] * 10)


def test_hosts_with_different_stages_switch_when_the_last_has_the_new_code(processes, tmp_path):
    first = Served(processes, tmp_path / "1", source("a"), "--stages=encode")
    second = Served(processes, tmp_path / "2", source("a"), "--stages=Decode", "--client", LOCKSTEP_CLUSTER=first.cluster)
    with load(first, second) as versions:
        first.reload(source("bb"))
        eventually(lambda: len(first.processes("w:")) == 4 and versions)
        assert set(versions) == {"a"}
        second.reload(source("bb"))
        first.wait_for_update()
        second.wait_for_update()
        assert versions[-1] == "bb"


def test_a_worker_imports_the_modules_and_loads_the_files_of_its_own_version(processes, tmp_path):
    text = f"""
        import lockstep

        @lockstep.stage(workers=1, shares_memory=False)
        class LookUp:
            def __init__(self):
                self.model = open("{tmp_path}/model").read()

            def __call__(self, numbers):
                from language import tables
                return [tables.WORD + self.model]

        app = lockstep.pipeline(name="app", files=["{tmp_path}/model"])(lambda number: LookUp(number))
        """
    (tmp_path / "language").mkdir()
    (tmp_path / "language/tables.py").write_text("from .words import WORD")
    (tmp_path / "language/words.py").write_text("WORD = 'old'")
    (tmp_path / "model").write_text("1")
    served = Served(processes, tmp_path, text)
    (tmp_path / "language/words.py").write_text("WORD = 'new'")
    assert served.post({"number": 0}) == (200, "old1")
    (tmp_path / "model").write_text("2")
    eventually(lambda: not served.is_healthy())
    served.reload(text)
    served.wait_for_update()
    assert served.post({"number": 0}) == (200, "new2")


@pytest.mark.parametrize("changed", ["model", "plugin.py"])
def test_a_mapped_file_or_a_computed_import_cannot_change_a_running_version(processes, tmp_path, changed):
    text = f"""
        import importlib, lockstep, mmap

        @lockstep.stage(workers=1, shares_memory=False)
        class LookUp:
            def __init__(self):
                importlib.import_module("plugin")
                with open("{tmp_path}/model") as file:
                    self.model = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)

            def __call__(self, numbers):
                return [self.model[0]]

        app = lockstep.pipeline(name="app", files=["{tmp_path}/model"])(lambda number: LookUp(number))
        """
    for name in ("model", "plugin.py"):
        (tmp_path / name).write_text("1")
    served = Served(processes, tmp_path, text)
    (tmp_path / changed).write_text("2")
    if changed == "plugin.py":
        os.kill(*served.processes("w:"), signal.SIGKILL)
    eventually(lambda: not served.is_healthy())
    assert served.post({"number": 0}, Lockstep_Timeout="1")[0] == 504


@pytest.mark.parametrize("answer", ["read()", "lockstep.BadInput(str(read()))", "1 // (read() - ord('2'))", "(read() for _ in 'a')"])
def test_no_result_error_or_piece_comes_from_a_model_file_that_has_just_changed(processes, tmp_path, capfd, answer):
    text = f"""
        import lockstep, mmap, os

        file = open("{tmp_path}/model")
        model = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)

        def read():
            os.pwrite(os.open("{tmp_path}/model", os.O_WRONLY), b"2", 0)
            return model[0]

        look_up = lockstep.stage(name="look_up", workers=4)(lambda numbers: [{answer}])
        app = lockstep.pipeline(name="app", files=["{tmp_path}/model"])(lambda number: look_up(number))
        """
    (tmp_path / "model").write_text("1")
    served = Served(processes, tmp_path, text)
    with lockstep.connect(served.cluster) as client, pytest.raises(lockstep.TimedOut):
        client.pipeline("app").within(2)(0)
    output = capfd.readouterr().err
    assert 'model" has changed' in output
    assert "Failure" not in output


@pytest.mark.parametrize("shares_memory", [True, False])
def test_a_swapped_link_gives_no_answer_until_its_model_is_loaded_even_with_the_same_size_and_time(processes, tmp_path, shares_memory):
    text = f"""
        import lockstep, pathlib
        model = pathlib.Path("{tmp_path}/model/weights")

        @lockstep.stage(workers=1, shares_memory={shares_memory})
        class LookUp:
            def __init__(self):
                self.loaded = model.read_text()

            def __call__(self, numbers):
                return [self.loaded + model.read_text()]

        app = lockstep.pipeline(name="app", files=[model.parent])(lambda number: LookUp(number))
        """
    for version in "12":
        (tmp_path / version).mkdir()
        (tmp_path / version / "weights").write_text(version)
        os.utime(tmp_path / version / "weights", (1, 1))
    (tmp_path / "model").symlink_to("1")
    served = Served(processes, tmp_path, text)
    assert served.post({"number": 0}) == (200, "11")
    (tmp_path / "next").symlink_to("2")
    (tmp_path / "next").replace(tmp_path / "model")
    assert served.post({"number": 0}, Lockstep_Timeout="1")[0] == 504
    served.reload(text)
    served.wait_for_update()
    assert served.post({"number": 0}) == (200, "22")


def test_a_large_result_of_a_pipeline_with_files_is_read_before_the_files_are_checked():
    weights = numpy.zeros(100_000)
    pieces = Pieces([weights], copies_buffers=True)
    weights += 1
    sent = decode(bytearray().join(ctypes.string_at(*_PIECE.unpack(each)[:2]) for each in pieces.entries))
    assert sent.flags.writeable and not sent.any()


def test_a_caller_with_the_old_order_of_parameters_is_refused(processes, tmp_path):
    text = "import lockstep\nfirst = lockstep.stage(name='s')(lambda x: x)\napp = lockstep.pipeline(name='app')(lambda a, b: first(a))"
    served = Served(processes, tmp_path, text)
    exec(text, module := {})
    with lockstep.connect(served.cluster) as client:
        remote = client.pipeline(module["app"])
        assert remote(a=1, b=2) == 1
        served.reload(text.replace("a, b", "b, a"))
        served.wait_for_update()
        with pytest.raises((lockstep.Mismatch, lockstep.TimedOut)):
            remote.within(2)(a=1, b=2)
