"""Tries Samples/Deployment without a container engine, as docs/operating/deployment.md describes."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from deployment.pods import SAMPLE, TIMEOUT_SECONDS, StatefulSet
from harness.processes import print_log_ends, run
from harness.programs import built, require
from harness.resp import Connection
from harness.waiting import until


def objects_by_kind(manifest):
    return {item["kind"]: item for item in yaml.safe_load_all(manifest)}


@pytest.fixture
def objects():
    return objects_by_kind((SAMPLE / "kubernetes.yaml").read_text())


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


def test_the_manifest_is_valid_and_lets_pods_find_each_other(objects):
    for item in objects.values():
        kubernetes_validate.validate(item, "1.34", strict=True)
    service = objects["Service"]
    pods = objects["StatefulSet"]["spec"]
    assert pods["podManagementPolicy"] == "Parallel", "The first pod would wait for the second for ever."
    # The service must publish the names of pods that are still joining.
    assert service["metadata"]["name"] == pods["serviceName"]
    assert service["spec"]["publishNotReadyAddresses"]
    assert service["spec"]["selector"] == pods["template"]["metadata"]["labels"]


def test_systemd_accepts_the_unit(folder):
    unit = folder / "tickets.service"
    unit.write_text((SAMPLE / "systemd" / unit.name).read_text().replace("/usr/local/bin", f"{folder}/bin"))
    result = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    # An unknown key is only a warning.
    assert unit.name not in result.stderr


def test_a_node_accepts_the_settings_of_the_unit_and_ends_for_good_at_a_wrong_one(folder):
    settings = {"LOCKSTEP_SETTINGS_FILE": SAMPLE / "systemd/tickets.env", "LOCKSTEP_STALL_TIMEOUT": "0s"}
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
def test_the_kustomization_turns_the_pods_into_a_store(objects, folder, processes):
    require("kubectl")
    changed = objects_by_kind(run("kubectl kustomize", SAMPLE))
    [container] = changed["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    stateful_set = StatefulSet(objects["StatefulSet"], folder, processes)
    stateful_set.publish([])
    for pod in stateful_set.pods:
        pod.container = container
        pod.start()
    stateful_set.publish(stateful_set.pods)
    for count, pod in enumerate(stateful_set.pods, 1):
        pod.expect("accepts Redis clients")
        pod.wait_for("readinessProbe")
        client = Connection(6379, pod.host.address)
        client.socket.settimeout(TIMEOUT_SECONDS)
        assert client("AUTH", (pod.volumes / "secret/password").read_text().rstrip("\n")) == "OK"
        assert client("INCR", "a") == count
