"""Backs up stores, and restores them, as docs/operating/backup-and-recovery.md says."""

import contextlib
import os
import random
import re
import shutil
import signal
import time
from pathlib import Path

import pytest

from harness.faults import false_clock
from harness.ports import LOOPBACK, free_ports, get_page
from harness.processes import end_together, run, run_lockstep
from harness.programs import LOCKSTEP, ROOT
from harness.store import Store
from harness.waiting import repeating, until

PAGE = (ROOT / "docs/operating/backup-and-recovery.md").read_text()
ACCOUNTS = range(40)
LONG_LOG_ENTRIES = 20_000
# The type and the name of the ELF note, after which the ID follows.
BUILD_ID_NOTE = b"\x03\0\0\0GNU\0"
TRANSFER = "redis.call('decr', KEYS[1]) redis.call('incr', KEYS[2]) return redis.call('incr', KEYS[3])"


class WindowStore(Store):
    window = "1h"

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_RECOVERY_WINDOW": self.window}


def refused(reason):
    return pytest.raises(AssertionError, match=reason)


def moment():
    return f"@{time.time():.6f}"


def sent_bytes(output):
    return int(re.search(r"sent (\d+) bytes", output)[1])


def replace_snapshots(call):
    for _ in range(3):
        call("INCR", "changes")
        assert call("SAVE") == "OK"


def wait_for_all_groups(store):
    """A backup waits until each group has its holders."""
    store.back_up("probe")
    shutil.rmtree(store.path("probe"))


def wait_until_holder(store, node):
    until(lambda: not re.search("proposed|voters|versions 0 to 0, 0", run_lockstep("log describe", store.path(node))))


def replace_all_disks(store):
    for node in store.nodes:
        store.kill(node)
        shutil.rmtree(store.path(node))
        store.start_all()
        wait_until_holder(store, node)


def start_after_restore(store, *arguments):
    store.restore(*arguments)
    store.start_all()
    return store.connect(1)


@pytest.mark.quick
def test_a_sharded_store_under_load_is_restored_to_any_moment_with_whole_transactions():
    with WindowStore("--exact-shards=4", "--replicas=3", nodes=range(4)) as store:
        marks = []
        with contextlib.ExitStack() as writers:
            for call in map(store.connect, (0, 3)):
                writers.enter_context(repeating(lambda call=call: call("EVAL", TRANSFER, 3, *random.sample(ACCOUNTS, 2), "count"), pause=0))
            reader = store.connect(1)

            def count():
                return int(reader("GET", "count") or 0)

            until(lambda: count() > 50)
            store.back_up("first")
            marks.append((count(), ["--until", moment()], count()))
            until(lambda: count() > marks[0][2] + 50)
            before = count()
            store.back_up("second", "--base", store.path("first"))
            marks.append((before, [], count()))
        shutil.rmtree(store.path("first"))
        for least, options, most in marks:
            *balances, transfers = (int(value or 0) for value in start_after_restore(store, "second", *options)("MGET", *ACCOUNTS, "count"))
            # The restored store completes the transfers that each writer had begun.
            assert sum(balances) == 0 and least <= transfers <= most + 2


@pytest.mark.quick
@pytest.mark.parametrize("options", [[], ["--on-disk"]], ids=["in memory", "on disk"])
def test_the_window_outlasts_deletions_snapshots_and_all_disks(options):
    with WindowStore(*options) as store:
        call = store.connect(0)
        call("SET", "precious", 1)
        replace_snapshots(call)
        before = moment()
        call("FLUSHALL")
        replace_snapshots(call)
        replace_all_disks(store)
        store.back_up("backup")
        assert start_after_restore(store, "backup", "--until", before)("MGET", "precious", "changes") == [b"1", b"3"]


@pytest.mark.quick
def test_an_idle_store_frees_its_past_and_a_refusal_names_the_earliest_moment():
    store = WindowStore(nodes=[0])
    store.window = "2s"
    with store:
        call = store.connect(0)
        before = moment()
        replace_snapshots(call)
        until(lambda: re.search(r'store/0"\s+history +versions [1-9]', run_lockstep("log describe", store.path(0))))
        store.back_up("backup")
        with refused("The backup ends at"):
            store.restore("backup", "--until", moment())
        with refused("LOCKSTEP_RECOVERY_WINDOW") as refusal:
            store.restore("backup", "--until", before)
        store.restore("backup", "--until", re.search(r"earliest moment of this backup is (\S+Z)", str(refusal.value))[1])


@pytest.mark.quick
def test_a_moment_before_the_cluster_is_refused_with_the_earliest_moment():
    before = moment()
    with WindowStore(nodes=[0]) as store:
        store.back_up("backup")
        for early in ["@0", before]:
            with refused("had no durable group") as refusal:
                store.restore("backup", "--until", early)
        store.restore("backup", "--until", re.search(r"earliest moment of this backup is (\S+Z)", str(refusal.value))[1])


@pytest.mark.quick
def test_no_restore_goes_back_before_the_deletion_of_a_group():
    with WindowStore(nodes=[0]) as store:
        before = moment()
        run_lockstep("group delete files --cluster", store.cluster)
        store.back_up("backup")
        with refused("a group was deleted"):
            store.restore("backup", "--until", before)


@pytest.mark.quick
def test_damage_is_refused_in_a_backup_and_is_not_inherited_from_a_base_or_a_member():
    with WindowStore() as store:
        call = store.connect(0)
        for key in range(20):
            call("SET", key, os.urandom(1 << 20))
        call("SAVE")
        whole = sent_bytes(store.back_up("first"))
        assert sent_bytes(store.back_up("second", "--base", store.path("first"))) < whole / 20
        for file in store.path("second").glob("[as]*"):
            file.rename(store.path("hidden"))
            with refused("would not restore"):
                run_lockstep("backup verify", store.path("second"))
            store.path("hidden").rename(file)

        for folder, pattern in [("first", "archive-*"), ("first", "snapshot-*"), (0, "snapshot-*")]:
            os.truncate(max(store.path(folder).glob(pattern), key=os.path.getsize), 5000)
        store.back_up("third", "--base", store.path("first"))
        assert start_after_restore(store, "third")("DBSIZE") == 20


@pytest.mark.quick
def test_the_log_names_the_time_of_a_mistake_and_a_restore_ends_just_before_it():
    with WindowStore("--exact-shards=3", nodes=[0]) as store:
        call = store.connect(0)
        for key in range(20):
            call("SET", key, 1)
        call("FlushAll")
        store.back_up("backup")
        mistake = run_lockstep("log find", store.path("backup"), "FLUSHALL").split()[0]
        store.restore("backup", "--until", mistake)
        store.start_all()
        assert store.connect(0)("DBSIZE") == 20


@pytest.mark.quick
def test_a_backup_inside_the_data_and_an_empty_store_beside_a_restore_are_refused():
    with Store(nodes=[0]) as store:
        with refused("is inside"):
            store.back_up("0/backups/monday")
        store.back_up("backup")
        run_lockstep("restore backup --to look --nodes a b c", cwd=store.folder)
        with refused("restored directory of one node"):
            run_lockstep("store --data look --nodes 3", cwd=store.folder)


@pytest.mark.quick
def test_a_restored_group_that_is_not_hosted_survives_the_loss_of_a_node():
    with Store("--kafka-port=0") as store:
        wait_for_all_groups(store)
        store.kill(*store.nodes)
        store.options = []
        store.start_all()
        store.back_up("first")
        start_after_restore(store, "first")
        wait_for_all_groups(store)
        store.kill(0)
        store.back_up("second")
        assert 'Group "streams' in run_lockstep("log describe", store.path("second"))


class UpgradedStore(WindowStore):
    def use_next_release(self):
        """Takes a copy of the command whose build ID differs."""
        content = bytearray(Path(LOCKSTEP).read_bytes())
        content[content.index(BUILD_ID_NOTE) + len(BUILD_ID_NOTE)] ^= 1
        self.program = self.path("next-release")
        self.program.write_bytes(content)
        self.program.chmod(0o755)


def test_a_moment_before_an_upgrade_needs_its_release_or_an_option():
    with UpgradedStore() as store:
        store.connect(0)("SET", "release", 1)
        before = moment()
        # Without a later update, the restore could take the release's last snapshot, and would leave no update to run.
        store.connect(0)("SET", "later", 1)
        # After a kill, the next release would refuse to run the last updates.
        end_together(list(store.processes.values()), by=signal.SIGTERM)
        store.use_next_release()
        store.start_all()
        store.connect(0)("SET", "release", 2)
        store.back_up("backup")
        assert start_after_restore(store, "backup", "--until", before, "--any-release")("GET", "release") == b"1"

        store.restore("backup", "--until", before)
        for node in store.nodes:
            store.start(node)
        until(lambda: any("--any-release" in process.output for process in store.processes.values()))
        store.kill(*store.nodes)
        store.program = LOCKSTEP
        store.start_all()
        wait_for_all_groups(store)

        store.use_next_release()
        for node in store.nodes:
            store.kill(node)
            store.start_all()
            assert store.connect(node)("GET", "release") == b"1"


@pytest.mark.parametrize("has_new_disks", [False, True])
def test_a_moment_that_the_first_node_of_a_rolling_upgrade_has_missed_needs_its_release(has_new_disks):
    with UpgradedStore() as store:
        wait_for_all_groups(store)
        store.kill(0)
        wait_for_all_groups(store)
        assert store.connect(1)("SET", "release", 1) == "OK"
        before = moment()
        store.use_next_release()
        for node in store.nodes:
            store.kill(node)
            if has_new_disks:
                shutil.rmtree(store.path(node))
            store.start_all()
            wait_until_holder(store, node)
        store.back_up("backup")
        output = run_lockstep("restore", store.path("backup"), "--to", store.path("restored"), "--until", before)
        assert "The program was upgraded since" in output


def test_an_upgraded_node_checks_a_long_log_and_catches_up_on_another():
    def count(call):
        # Each of these commands is an entry of its own, whereas a pipeline would be one entry.
        for _ in range(LONG_LOG_ENTRIES):
            call("INCR", "count")

    with UpgradedStore() as store:
        count(store.connect(1))
        store.kill(0)
        wait_for_all_groups(store)
        count(store.connect(1))
        store.use_next_release()
        store.start_all()
        wait_until_holder(store, 0)
        assert int(store.connect(0)("GET", "count")) == 2 * LONG_LOG_ENTRIES


class ClockStore(WindowStore):
    def __init__(self, seconds_ahead):
        super().__init__()
        self.seconds_ahead = seconds_ahead

    def settings(self, node):
        return super().settings(node) | false_clock(FAKETIME=f"+{self.seconds_ahead[node]}")


def test_one_clock_that_is_ahead_changes_neither_the_window_nor_the_reads():
    with ClockStore([7200, 0, 0]) as store:
        store.connect(1)("SET", "lease", 1, "EX", 1000)
        replace_snapshots(store.connect(0))
        store.kill(0)
        store.start_all()
        wrong = store.connect(0)
        assert wrong("KEYS", "l*") == [b"lease"] and wrong("TTL", "lease") > 0
        assert re.search(r'store/0"\s+history +versions 0 ', run_lockstep("log describe", store.path(0)))


def test_a_node_that_starts_alone_with_a_clock_that_is_ahead_keeps_its_window():
    with ClockStore([0, 0, 0]) as store:
        replace_snapshots(store.connect(0))
        store.kill(*store.nodes)
        store.seconds_ahead[0] = 7200
        store.start(0)
        time.sleep(3)
        store.start_all()
        assert re.search(r'store/0"\s+history +versions 0 ', run_lockstep("log describe", store.path(0)))


def test_a_restored_cluster_remembers_a_deletion_after_all_its_disks_were_replaced():
    with WindowStore() as store:
        wait_for_all_groups(store)
        before = moment()
        run_lockstep("group delete files --cluster", store.cluster)
        store.back_up("first")
        start_after_restore(store, "first")
        wait_for_all_groups(store)
        replace_all_disks(store)
        store.back_up("second")
        with refused("a group was deleted"):
            store.restore("second", "--until", before)


def test_one_clock_that_is_behind_does_not_hide_a_deletion():
    with ClockStore([0, 60, 60]) as store:
        before = f"@{time.time() + 60:.6f}"
        time.sleep(1)
        run_lockstep("group delete files --cluster", store.cluster)
        store.back_up("backup")
        with refused("a group was deleted"):
            store.restore("backup", "--until", before)


def test_a_backup_goes_on_when_its_source_dies(processes):
    with WindowStore("--on-disk") as store:
        call = store.connect(1)
        for key in range(200):
            call("SET", key, os.urandom(1 << 20))
        backup = processes.start(
            [LOCKSTEP, "backup", "--cluster", store.cluster, "--to", store.path("backup")], log=store.path("backup.log")
        )
        until(lambda: list(store.path("backup").glob("database-*")), interval=0.002)
        store.kill(0)
        assert backup.wait(120) == 0 and "tries again" in backup.output
        assert start_after_restore(store, "backup")("DBSIZE") == 200


def test_the_recipes_of_the_page_take_a_backup_to_s3_and_back(processes):
    first, *further = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    with WindowStore("--on-disk") as store:
        [port] = free_ports(1)
        secret = os.urandom(8).hex()
        server = ["minio", "server", "--address", f"{LOOPBACK}:{port}", store.path("s3")]
        processes.start(
            server,
            {"MINIO_ROOT_USER": secret, "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"},
            store.path("s3.log"),
        )
        until(lambda: get_page(LOOPBACK, port, "/minio/health/ready")[0] == 200)
        remote = {
            "TYPE": "s3",
            "PROVIDER": "Minio",
            "ENDPOINT": f"http://{LOOPBACK}:{port}",
            "ACCESS_KEY_ID": secret,
            "SECRET_ACCESS_KEY": secret,
        }
        settings = {f"RCLONE_CONFIG_VAULT_{name}": value for name, value in remote.items()} | {
            "RCLONE_LOG_FILE": "rclone.log",
            "RCLONE_LOG_LEVEL": "INFO",
            "AWS_CA_BUNDLE": "",
            "LOCKSTEP_CLUSTER": store.cluster,
            "PATH": f"{os.path.dirname(LOCKSTEP)}:{os.environ['PATH']}",
        }
        call = store.connect(0)
        call("SET", "monday", 1)
        call("SAVE")
        run("bash -ec", first, settings=settings, cwd=store.folder)
        call("SET", "tuesday", 2)
        settings["MOMENT"] = moment()
        call("FLUSHALL")
        run("bash -ec", "".join(further), settings=settings, cwd=store.folder)
        assert "server-side copy" in store.path("rclone.log").read_text()
        shutil.rmtree(store.path("restored"))
        assert start_after_restore(store, "download", "--until", settings["MOMENT"])("MGET", "monday", "tuesday") == [b"1", b"2"]


def test_the_recipe_that_replaces_the_directories_works_twice_and_keeps_the_former_directories():
    recipe = re.search(r"\$ data=.*?; done", PAGE, re.DOTALL)[0].replace("$ ", "").replace("lockstep-shop:", str(os.getuid()))
    # This function runs the command of a host on this machine, with the directory of that node.
    ssh = 'ssh() { bash -c "${2//$data/${1#root@node-}}"; }'
    with Store() as store:
        store.connect(0)("SET", "key", "value")
        store.back_up("backup")
        for _ in range(2):
            store.connect(0)("FLUSHALL")
            run_lockstep("restore backup --to restored", cwd=store.folder)
            store.kill(*store.nodes)
            run("bash -ec", f"{ssh}; {recipe}", cwd=store.folder)
            shutil.rmtree(store.path("restored"))
            store.start_all()
            assert store.connect(1)("GET", "key") == b"value"
        assert len(list(store.folder.glob("*.before*"))) == 2 * len(store.nodes)
