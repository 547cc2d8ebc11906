"""Follows docs/operating/access.md on three nodes with the files of `lockstep setup`."""

import contextlib
import os
import resource
import shutil
import signal
import socket
from pathlib import Path

import pytest

from harness.ports import free_ports, get_page
from harness.processes import end_together, print_log_ends, run_lockstep
from harness.programs import LOCKSTEP
from harness.resp import Connection, connect_when_serving
from harness.waiting import repeating, until

pytestmark = pytest.mark.quick


class Shop:
    """Three nodes of a store on loopback, in the working directory."""

    def __init__(self, processes):
        run_lockstep("setup --cluster shop --out files a b c")
        self.processes = processes
        ports = iter(free_ports(9))
        self.ports = {name: {kind: next(ports) for kind in ("peers", "redis", "monitoring")} for name in "abc"}
        self.seeds = ",".join(f"127.0.0.1:{each['peers']}" for each in self.ports.values())
        self.password = Path("files/secret/password").read_text()
        self.nodes = {}

    def launch(self, name, **changes):
        ports = self.ports[name]
        settings = {
            "SETTINGS_FILE": f"files/nodes/{name}/settings",
            "LISTEN": f"127.0.0.1:{ports['peers']}",
            "MONITORING": f"127.0.0.1:{ports['monitoring']}",
            "SEEDS": self.seeds,
            "SECURITY": f"tls:files/nodes/{name}",
            "KEY_FILE": f"files/nodes/{name}/cluster.key",
            "DATA_DIRECTORY": name,
        }
        command = ["prlimit", "--nofile=1024", LOCKSTEP, "store", "--port", ports["redis"], "--password-file=files/secret/password"]
        variables = {f"LOCKSTEP_{key}": value for key, value in (settings | changes).items()}
        self.nodes[name] = self.processes.start(command, variables, log=Path(f"{name}.log"))
        return self.nodes[name]

    def start(self, names, **changes):
        for node in [self.launch(name, **changes) for name in names]:
            node.wait_for_output("accepts Redis clients", 90)
        until(lambda: all(map(self.is_ready, names)), f"{names} are ready")

    def stop(self, names):
        for name in names:
            self.nodes[name].send_signal(signal.SIGTERM)
            self.nodes[name].wait(60)

    def is_ready(self, name):
        return get_page("127.0.0.1", self.ports[name]["monitoring"], "/health/ready")[0] == 200

    def redis(self, name):
        return connect_when_serving(self.ports[name]["redis"], password=self.password)

    def issue(self, name, options="", key="files/secret/cluster.key"):
        """Returns a function that runs a command with new credentials."""
        lines = run_lockstep(f"credentials issue {name} --key-file {key} --authority files/authority --out {name} {options}").splitlines()
        settings = dict(line.split("=") for line in lines[1:]) | {"LOCKSTEP_SEEDS": self.seeds}
        return lambda line, **options: run_lockstep(line, settings=settings, **options)


@pytest.fixture
def shop(processes, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shop = Shop(processes)
    try:
        shop.start("abc")
        yield shop
    finally:
        print_log_ends(tmp_path)


def refused(reason):
    return pytest.raises(AssertionError, match=reason)


def test_an_operator_on_another_host_sees_the_status_the_members_and_the_problems(shop):
    alice = shop.issue("alice", "--role operator")
    call = shop.redis("a")
    call("MSET", "one", 1, "two", 2)
    until(lambda: "keys     2\n" in alice("status"), "the status has the keys")
    status = alice("status")
    assert status.startswith('The store "shop" ') and "nodes    a, b, c" in status and "1 of Redis, 0 of Lockstep" in status
    assert "A setting is wrong" not in alice("doctor", codes=(0, 1))
    assert "store/0" not in status and "StoreShard" in alice("status --groups")
    assert [line.split()[0] for line in alice("members").splitlines()[1:]] == ["a", "b", "c"]
    with refused("credentials of a client"):
        shop.issue("web", "--group store")("status")
    end_together([shop.nodes["c"]])
    until(lambda: "c (ABSENT)" in alice("status", codes=(0, 1)), "the status names the absent node")
    assert "needs attention" in alice("status")
    assert f"127.0.0.1:{shop.ports['b']['peers']}: " in alice("doctor --cluster shop", codes=(0, 1, 2))
    end_together([shop.nodes["a"], shop.nodes["b"]])
    with refused('Each seed of "shop" has failed'):
        alice("status")


def test_each_role_has_only_its_rights_and_orders_are_logged_with_their_author(shop):
    web = shop.issue("web", "--group store")
    mount = shop.issue("mount", "--group files")
    alice = shop.issue("alice", "--role operator")
    web("shards verify store")
    with refused("may call only"):
        mount("shards verify store")
    with refused("needs the cluster key"):
        run_lockstep("store --data web/data --port 0", settings={"LOCKSTEP_KEY_FILE": "web/issued.key"})
    with refused("credentials of a client"):
        web("remove a")
    with refused("credentials of a client"):
        web("backup --to stolen")
    alice("credentials revoke web")
    with refused("are revoked"):
        web("shards verify store")
    assert alice("credentials denied") == "credentials web\n"
    shop.nodes["a"].wait_for_output(r"author=the operator alice.*revoke", 30)


def test_a_misspelled_name_is_not_revoked_and_each_member_knows_the_right_name(shop):
    web = shop.issue("web")
    web("shards verify store")
    for name in "abc":
        shop.stop(name)
        with refused('Nothing is revoked.*"wbe".*include "web".*--force'):
            run_lockstep("credentials revoke wbe --cluster shop")
        shop.start(name)
    assert run_lockstep("credentials denied --cluster shop") == ""
    run_lockstep("credentials revoke web --cluster shop")
    shop.stop("abc")
    shop.start("abc")
    run_lockstep("credentials revoke web --cluster shop")
    assert run_lockstep("credentials denied --cluster shop") == "credentials web\n"


def test_a_revocation_outlasts_a_restart_with_a_node_that_has_missed_it_and_a_restore(shop):
    web = shop.issue("web")
    shop.stop("a")
    run_lockstep("credentials revoke web --force --cluster shop")
    shop.stop("bc")
    shop.start("ac")
    with refused("are revoked"):
        web("shards verify store")
    shop.issue("alice", "--role operator")("backup --to backup")
    shop.stop("ac")
    run_lockstep("restore backup --to restored")
    for name in "abc":
        shutil.rmtree(name)
        shutil.move(f"restored/{name}", name)
    shop.start("abc")
    with refused("are revoked"):
        web("shards verify store")


def test_a_node_that_has_missed_a_revocation_takes_no_order_of_that_key_during_a_restart(shop):
    mallory = shop.issue("mallory", "--role operator")
    shop.stop("a")
    run_lockstep("credentials revoke mallory --force --cluster shop")
    shop.stop("bc")

    def attack():
        with refused("has failed"):
            mallory("credentials revoke alice --force")

    with repeating(attack, pause=0):
        shop.start("ac")
    assert run_lockstep("credentials denied --cluster shop") == "credentials mallory\n"


def test_a_removal_is_durable_when_its_command_ends_and_can_name_any_node(shop):
    with refused("add --force"):
        run_lockstep("remove spare --cluster shop")
    run_lockstep("remove spare --force --cluster shop")
    run_lockstep("remove c --cluster shop")
    end_together(shop.nodes.values())
    shop.start("ab")
    assert run_lockstep("credentials denied --cluster shop") == "node c\nnode spare\n"


def test_a_removed_node_stays_out_until_it_is_admitted(shop):
    run_lockstep("remove c --cluster shop")
    shop.nodes["c"].wait(60)
    shop.redis("a")("SET", "later", 1)
    shop.stop("ab")
    shop.start("ab")
    shop.launch("c").wait_for_output("lockstep admit c", 60)
    run_lockstep("admit c --cluster shop")
    assert shop.redis("c")("GET", "later") == b"1"


def test_the_key_changes_one_node_at_a_time(shop):
    Path("new.key").touch(0o600)
    Path("new.key").write_bytes(os.urandom(32))
    former = shop.issue("former")
    count = 0
    for settings in [{"FORMER_KEY_FILE": "files/secret/cluster.key"}, {}]:
        former("shards verify store")
        for name in "abc":
            shop.stop(name)
            shop.start(name, KEY_FILE="new.key", **settings)
            count += 1
            assert shop.redis(name)("INCR", "count") == count
    shop.issue("present", key="new.key")("shards verify store")
    with refused("different keys"):
        former("shards verify store")


def test_strangers_and_clients_leave_the_log_and_the_members_their_descriptors(shop):
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with contextlib.ExitStack() as sockets:

        def flood():
            for port in shop.ports["a"].values():
                for _ in range(400):
                    sockets.enter_context(socket.create_connection(("127.0.0.1", port)))

        def log_in():
            return sockets.enter_context(contextlib.closing(Connection(shop.ports["a"]["redis"])))("AUTH", shop.password)

        flood()
        writer = shop.redis("a")
        assert writer("CONFIG", "GET", "maxclients")[1] == b"512"
        replies = [log_in() for _ in range(600)]
        assert 400 < replies.count("OK") <= 512 and "max number of clients" in replies[-1]
        shop.stop("b")
        flood()
        shop.start("b")
        assert all(writer("SET", "large", bytes(1 << 20)) == "OK" for _ in range(30))
        assert len(os.listdir(f"/proc/{shop.nodes['a'].pid}/fd")) < 800
        until(lambda: shop.is_ready("a"), "a is ready")
