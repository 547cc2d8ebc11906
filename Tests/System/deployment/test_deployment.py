"""Tries the Helm chart and the files of `lockstep setup` without a container engine, as docs/operating/deployment.md describes."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from deployment.pods import TIMEOUT_SECONDS, StatefulSet, render
from harness.namespaces import Network
from harness.processes import print_log_ends, run, run_lockstep
from harness.programs import built
from harness.resp import Connection, connect_when_serving
from harness.waiting import until


@pytest.fixture
def objects():
    return render("store.enabled=false")


@pytest.fixture
def folder(option):
    """A folder that the user of the pods can read, with the programs of the image in `bin`."""
    is_static = option("static", False)
    former_mask = os.umask(0o022)
    with tempfile.TemporaryDirectory(prefix="lockstep-deployment-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        (folder / "bin").mkdir()
        shutil.copy(built("lockstep"), folder / "bin/lockstep")
        shutil.copy(built("tickets" if is_static else "Tickets"), folder / "bin/tickets")
        if is_static:
            for program in (folder / "bin").iterdir():
                assert "libswift" not in run("ldd", program), f"{program.name} needs Swift on its host."
                print(f"{program.name} has {program.stat().st_size >> 20} MiB.")
        yield folder
        print_log_ends(folder)
    os.umask(former_mask)


def test_the_chart_lets_pods_find_each_other(objects):
    service = objects["Service"]
    pods = objects["StatefulSet"]["spec"]
    assert pods["podManagementPolicy"] == "Parallel", "The first pod would wait for the second for ever."
    # The service must publish the names of pods that are still joining.
    assert service["metadata"]["name"] == pods["serviceName"]
    assert service["spec"]["publishNotReadyAddresses"]
    assert service["spec"]["selector"] == pods["template"]["metadata"]["labels"]


def test_systemd_accepts_the_unit(folder):
    run_lockstep(f"setup --cluster tickets --out {folder}/files --program {folder}/bin/tickets a")
    unit = folder / "files/nodes/a/lockstep-tickets.service"
    result = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    # An unknown key is only a warning.
    assert unit.name not in result.stderr


def test_the_unit_of_a_store_has_the_options_for_the_disk_and_for_tls(folder):
    options = "--on-disk --tls-certificate /etc/shop/port.pem --tls-key /etc/shop/port.key"
    run_lockstep(f"setup --cluster shop --out {folder}/files {options} a")
    assert f"/password {options}\n" in (folder / "files/nodes/a/lockstep-shop.service").read_text()
    subprocess.run(["sh", "-n", folder / "files/nodes/a/install"], check=True)
    unreadable = [f"--tls-certificate {place}port.pem --tls-key {place}port.key" for place in ["", "/home/ann/"]]
    for refused in ["--on-disk --program /bin/shop", "--tls-key /etc/shop/port.key", *unreadable]:
        run_lockstep(f"setup --cluster shop --out {folder}/other {refused} a", codes=(os.EX_USAGE,))


def test_a_node_accepts_the_settings_of_the_unit_and_ends_for_good_at_a_wrong_one(folder):
    run_lockstep(f"setup --cluster tickets --out {folder}/files a")
    settings = {"LOCKSTEP_SETTINGS_FILE": folder / "files/nodes/a/settings", "LOCKSTEP_STALL_TIMEOUT": "0s"}
    result = subprocess.run([folder / "bin/tickets"], env=settings, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert "LOCKSTEP_STALL_TIMEOUT is 0" in result.stderr
    assert result.returncode == os.EX_CONFIG


@pytest.mark.isolated
def test_pods_draw_each_ticket_once_through_a_rolling_update_and_a_crash_of_all(objects, folder, processes):
    stateful_set = StatefulSet(objects["StatefulSet"], folder, processes)
    pods = stateful_set.pods

    def start_all():
        stateful_set.publish([])
        for pod in pods:
            pod.start()
        # The first seed's name resolves last.
        stateful_set.publish(pods[1:])
        pods[1].expect("waiting for nodes")
        stateful_set.publish(pods)
        return sorted(pod.ticket() for pod in pods)

    def is_well():
        return '"well":true' in pods[0].lockstep("doctor --cluster tickets --json").replace(" ", "")

    tickets = start_all()
    for pod in reversed(pods):
        assert pod.stop(signal.SIGTERM) == 0
        pod.start()
        stateful_set.publish(pods)
        tickets.append(pod.ticket())
    members = pods[0].lockstep("members")
    assert all(pod.name in members for pod in pods)
    # A busy host may earn a note, but nothing is bad.
    until(is_well, "the doctor finds the cluster well", TIMEOUT_SECONDS, interval=0.1)

    for pod in pods:
        pod.stop(signal.SIGKILL)
    tickets += start_all()
    assert tickets == list(range(1, len(tickets) + 1)), "Tickets were lost or repeated."


@pytest.mark.isolated
def test_the_installers_start_a_store_on_three_hosts(folder, processes):
    network = Network()
    hosts = [network.add_host(name) for name in "abc"]
    run_lockstep(f"setup --cluster shop --out {folder}/files", *(f"{host.name}={host.address}" for host in hosts))
    # This script stands for systemd, and runs the unit's command with its user and its settings.
    (folder / "bin/systemctl").write_text("""#!/bin/sh
        unit=/etc/systemd/system/$3.service
        value() { sed -n "s/^$1=//p" "$unit"; }
        exec setpriv --reuid "$(value User)" env "$(value Environment)" $(value ExecStart)""")
    (folder / "bin/systemctl").chmod(0o755)
    steps = "mount -t tmpfs none /var/lib; cp -a /etc /var/lib; mount --bind /var/lib/etc /etc; exec sh $0/install"
    for host in hosts:
        command = host.command("sh", "-ec", steps, folder / "files/nodes" / host.name, has_own_mounts=True)
        processes.start(command, {"PATH": f"{folder}/bin:/usr/sbin:/usr/bin"}, log=folder / f"{host.name}.log", cwd="/")
    for count, host in enumerate(hosts, 1):
        assert connect_when_serving(6379, host.address, (folder / "files/secret/password").read_text())("INCR", "a") == count


@pytest.mark.isolated
def test_the_pods_run_the_store_by_default(folder, processes):
    stateful_set = StatefulSet(render()["StatefulSet"], folder, processes)
    stateful_set.publish([])
    for pod in stateful_set.pods:
        pod.start()
    stateful_set.publish(stateful_set.pods)
    for count, pod in enumerate(stateful_set.pods, 1):
        pod.expect("accepts Redis clients.* and Kafka clients")
        pod.wait_for("readinessProbe")
        client = Connection(6379, pod.host.address)
        client.socket.settimeout(TIMEOUT_SECONDS)
        assert client("AUTH", (pod.volumes / "secret/password").read_text().rstrip("\n")) == "OK"
        assert client("INCR", "a") == count
