"""Takes the keys, a topic or a folder of a running store back, as docs/operating/backup-and-recovery.md says."""

import contextlib
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import confluent_kafka as confluent
import pytest
from confluent_kafka import admin

from harness.processes import end_together, run_lockstep
from harness.programs import LOCKSTEP
from harness.store import KafkaStore, start_mount
from harness.waiting import until
from streams import topics

pytestmark = pytest.mark.quick


class WindowStore(KafkaStore):
    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_RECOVERY_WINDOW": "1h"}

    def undo(self, moment, *options):
        return run_lockstep("undo", self.path("backup"), "--until", moment, "--cluster", self.cluster, *options, timeout=300)


def moment():
    return f"@{time.time():.6f}"


@contextlib.contextmanager
def mounted(store):
    folder = store.path("mount")
    folder.mkdir()
    try:
        with start_mount(store, folder):
            yield folder
    finally:
        subprocess.run(["fusermount3", "-uzq", folder])


def result(futures):
    [future] = futures.values()
    return future.result(60)


def records(store, topic, partitions=1):
    return sorted((record.partition(), record.offset(), record.value()) for record in topics.read(store, topic, partitions))


def describe(folder):
    def entry(path):
        status = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
        return status.st_mode, status.st_uid, status.st_nlink, status.st_mtime_ns, status.st_blocks // 2048, content

    return {path: entry(path) for path in [folder, *folder.rglob("*")]}


@pytest.mark.parametrize("options", [[], ["--exact-shards=3", "--replicas=2", "--on-disk"]], ids=["one shard", "shards on disk"])
def test_the_keys_go_back_and_the_topics_the_files_and_the_users_stay(options):
    with WindowStore(*options) as store, mounted(store) as files:
        call = store.connect(0)
        call("ACL", "SETUSER", "thief", "on", ">stolen")
        call("MSET", "a", 1, "b", 2)
        call("HSET", "cart", "bolt", 3)
        call("HEXPIRE", "cart", 1000, "FIELDS", 1, "bolt")
        call("FLUSHALL")
        call("SET", "later", 1)
        call("ACL", "DELUSER", "thief")
        topics.create(store, "payments")
        topics.write(store, "payments", [("key", "paid")])
        (files / "report").write_text("later")
        store.back_up("backup")
        store.undo(run_lockstep("log find", store.path("backup"), "flushall").split()[0], "--keys")
        assert call("MGET", "a", "b", "later") == [b"1", b"2", None]
        assert call("HTTL", "cart", "FIELDS", 1, "bolt")[0] > 0
        assert (call("SET", "next", 1), call("ACL", "USERS")) == ("OK", [b"default"])
        assert (records(store, "payments"), (files / "report").read_text()) == ([(0, 0, b"paid")], "later")


def test_the_status_and_the_doctor_show_an_interrupted_undo_until_it_is_run_again(processes):
    with WindowStore(nodes=[0]) as store:
        call = store.connect(0)
        call("MSET", *range(20_000))
        before = moment()
        call("FLUSHALL")
        store.back_up("backup")
        command = [LOCKSTEP, "undo", store.path("backup"), "--until", before, "--keys", "--cluster", store.cluster]
        undo = processes.start(command, {"TMPDIR": str(store.folder)}, log=store.path("undo.log"))
        until(lambda: call("DEL", "absent") != 0, "the undo has begun", interval=0)
        end_together([undo], by=signal.SIGINT)
        assert "interrupted" in undo.output and not list(store.folder.glob("lockstep-*"))
        until(lambda: "has not finished" in run_lockstep("status --cluster", store.cluster), "the status names the undo")
        assert "has not finished" in run_lockstep("doctor --cluster", store.cluster, codes=(1, 2))
        store.undo(before, "--keys")
        until(lambda: "keys     10,000" in run_lockstep("status --cluster", store.cluster), "the status has the keys")
        status = run_lockstep("status --cluster", store.cluster)
        assert "has not finished" not in status and re.search(r"memory +[\d,]+ MiB of", status)


def test_an_undo_needs_no_home_and_the_status_fails_when_the_store_does_not_serve():
    with WindowStore() as store:
        call = store.connect(0)
        call("SET", "a", 1)
        before = moment()
        call("DEL", "a")
        store.back_up("backup")
        key = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state", "lockstep/key")
        homeless = {name: value for name, value in os.environ.items() if name not in ("HOME", "XDG_STATE_HOME")}
        options = ["--until", before, "--keys", "--cluster", store.cluster]
        run_lockstep("undo", store.path("backup"), *options, env={"LOCKSTEP_KEY_FILE": str(key)} | homeless, timeout=300)
        assert call("GET", "a") == b"1"
        store.kill(1, 2)
        until(lambda: "does not serve" in run_lockstep("status --cluster", store.cluster, codes=(0, 1)), "the status names the outage")
        run_lockstep("status --cluster", store.cluster, codes=(1,))


def test_a_blocked_worker_gets_a_job_that_comes_back_without_asking_again():
    with WindowStore(nodes=[0]) as store:
        call, worker = store.connect(0), store.connect(0)
        call("RPUSH", "jobs", "a")
        before = moment()
        call("DEL", "jobs")
        store.back_up("backup")
        # Without a notice, a blocked command is repeated only after ten seconds, and so would time out.
        worker.send(("BLPOP", "jobs", 9.5))
        store.undo(before, "--keys")
        assert worker.read() == [b"jobs", b"a"]


@pytest.mark.parametrize("mistake", ["deletion", "bad records"])
def test_a_topic_goes_back_with_its_offsets_and_positions_and_without_its_open_transaction(mistake):
    with WindowStore("--kafka-shards=2") as store:
        tools = admin.AdminClient(topics.settings(store))
        topics.create(store, "orders", 3, retention_ms=86_400_000)
        topics.create(store, "other")
        producer = confluent.Producer(topics.settings(store, transactional_id="writer"))
        producer.init_transactions(60)
        for end in [producer.commit_transaction, producer.abort_transaction, producer.commit_transaction, producer.flush]:
            producer.begin_transaction()
            for number in range(30):
                producer.produce("orders", os.urandom(50_000), partition=number % 3)
            producer.flush(60)
            end(60)
        result(tools.delete_records([confluent.TopicPartition("orders", 0, 4)]))
        with contextlib.closing(confluent.Consumer(topics.settings(store, group_id="billing"))) as group:
            group.commit(offsets=[confluent.TopicPartition("orders", 1, 7)], asynchronous=False)
        before, time_before = records(store, "orders", 3), moment()
        assert len(before) == 56
        producer.commit_transaction(60)
        if mistake == "deletion":
            result(tools.delete_topics(["orders"]))
        topics.write(store, "other", [("key", "later")])
        store.back_up("backup")
        with pytest.raises(AssertionError, match='"absent" did not exist at that moment'):
            store.undo(time_before, "--topic", "absent")
        with pytest.raises(AssertionError, match="once for each part"):
            store.undo(time_before, "--topic", "other", "--topic", "orders")
        if mistake == "deletion":
            assert run_lockstep("log find", store.path("backup"), "delete orders").split()[-2:] == ["delete(_:)", "orders"]
        store.undo(time_before, "--topic", "orders")

        assert not topics.write(store, "orders", [("key", "next")])
        until(lambda: len(records(store, "orders", 3)) > len(before), "the open transaction is aborted")
        assert [record for record in records(store, "orders", 3) if record[2] != b"next"] == before
        with contextlib.closing(confluent.Consumer(topics.settings(store, group_id="billing"))) as group:
            assert group.committed([confluent.TopicPartition("orders", 1)], 60)[0].offset == 7
        settings = result(tools.describe_configs([admin.ConfigResource("topic", "orders")]))
        assert (settings["retention.ms"].value, records(store, "other")) == ("86400000", [(0, 0, b"later")])


def test_a_folder_goes_back_with_its_links_holes_and_attributes_and_other_folders_stay():
    with WindowStore(nodes=[0]) as store, mounted(store) as files:
        reports = files / "work/reports"
        (reports / "deep").mkdir(parents=True, mode=0o750)
        (reports / "large").write_bytes(os.urandom(3_000_000))
        os.link(reports / "large", reports / "deep/same")
        (reports / "link").symlink_to("large")
        os.mkfifo(reports / "pipe")
        with open(reports / "sparse", "wb") as file:
            os.pwrite(file.fileno(), b"x", 5_000_000)
            file.truncate(9_000_000)
        before, time_before = describe(reports), moment()
        subprocess.run(["rm", "-r", reports / "deep"], check=True)
        (reports / "large").write_text("oops")
        (reports / "new").write_text("oops")
        (files / "work/notes").write_text("later")
        store.back_up("backup")
        assert re.findall(r"remove\(\S+ (\S+)", run_lockstep("log find", store.path("backup"), "remove")) == ["same", "deep"]
        with pytest.raises(AssertionError, match="did not exist at that moment"):
            store.undo(time_before, "--folder", "work/notes")
        store.undo(time_before, "--folder", "work/reports")
        assert describe(reports) == before
        assert sorted(os.listdir(files / "work")) == ["notes", "reports"]
        (files / "later").write_text("later")
        store.undo(time_before, "--folder", "/")
        assert (os.listdir(files), os.listdir(files / "work"), describe(reports)) == (["work"], ["reports"], before)


def test_a_restore_readmits_no_deleted_user_and_no_changed_password():
    with WindowStore("--exact-shards=2") as store:
        call = store.connect(0)
        for user in ["thief", "ann"]:
            call("ACL", "SETUSER", user, "on", ">stolen", "+ping")
        before = moment()
        call("ACL", "DELUSER", "thief")
        call("ACL", "SETUSER", "ann", "resetpass", ">new")
        users = call("ACL", "LIST")
        store.back_up("backup")
        store.restore("backup", "--until", before)
        store.start_all()
        assert [store.connect(node)("ACL", "LIST") for node in store.nodes] == [users] * 3
        store.connect(0)("ACL", "DELUSER", "ann")
        store.kill(*store.nodes)
        store.start_all()
        assert store.connect(1)("ACL", "USERS") == [b"default"]
