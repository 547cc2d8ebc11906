#!/usr/bin/env python3
"""Tries Samples/Deployment without a container engine, as docs/operating/deployment.md describes. Run scripts/test first.

It needs root and micromamba.
"""
import argparse
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SAMPLE = ROOT / "Samples/Deployment"
VALIDATOR = "kubernetes-validate==1.37.0"
SWITCH = f"lockstep-{os.getpid()}"
PATIENCE = 30


def run(*command, **options):
    subprocess.run(command, check=True, **options)


def ip(arguments):
    run("ip", *arguments.split())


def require(condition, failure):
    if not condition:
        sys.exit(failure)


def wait_until(condition, what):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        require(time.monotonic() < deadline, f"Waited {PATIENCE} seconds for {what}.")
        time.sleep(0.1)


def build(programs, is_static):
    if is_static:
        run(SAMPLE / "build-static", programs)
        for program in programs.iterdir():
            require(b"libswift" not in subprocess.check_output(["ldd", program]), f"{program.name} needs Swift on its host.")
            print(f"{program.name} has {program.stat().st_size >> 20} MiB.")
        return
    run(ROOT / "scripts/build" --consumer, "Samples/Deployment")
    programs.mkdir()
    for name in "Tickets", "lockstep":
        shutil.copy(ROOT / ".build-strict/debug" / name, programs / name.lower())


def check_manifest():
    """Returns the objects of the manifest by their kinds."""
    tools = ROOT / ".build-tools" / VALIDATOR
    if not tools.exists():
        run(sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", tools, VALIDATOR)
    sys.path.insert(0, str(tools))
    import kubernetes_validate
    import yaml

    objects = {item["kind"]: item for item in yaml.safe_load_all((SAMPLE / "kubernetes.yaml").read_text())}
    for item in objects.values():
        kubernetes_validate.validate(item, "1.34", strict=True)
    service, pods = objects["Service"], objects["StatefulSet"]["spec"]
    require(pods["podManagementPolicy"] == "Parallel", "The first pod would wait for the second for ever.")
    require(
        service["metadata"]["name"] == pods["serviceName"] and service["spec"]["publishNotReadyAddresses"]
        and service["spec"]["selector"] == pods["template"]["metadata"]["labels"],
        "The service does not publish the names of joining pods.")
    return objects


def check_unit(work):
    unit = work / "tickets.service"
    unit.write_text((SAMPLE / "systemd" / unit.name).read_text().replace("/usr/local/bin", f"{work}/bin"))
    # An unknown key is only a warning.
    result = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True)
    require(result.returncode == 0 and unit.name not in result.stderr, result.stderr)
    # The node must accept all of the file, and then refuse the planted value with the code that prevents a restart.
    settings = {"LOCKSTEP_SETTINGS_FILE": SAMPLE / "systemd/tickets.env", "LOCKSTEP_STALL_TIMEOUT": "0s"}
    result = subprocess.run([work / "bin/tickets"], env=settings, capture_output=True, text=True, timeout=PATIENCE)
    require(result.returncode == os.EX_CONFIG and "LOCKSTEP_STALL_TIMEOUT is 0" in result.stderr, str(result))


class Pod:
    """A pod of the StatefulSet. Its network is a namespace, its volumes are folders, and its DNS is the file `hosts`."""

    addresses = (f"10.78.0.{number}" for number in itertools.count(2))

    def __init__(self, stateful_set, number, work, cleanup):
        self.spec = stateful_set["spec"]["template"]["spec"]
        self.container, = self.spec["containers"]
        self.name = f"{stateful_set['metadata']['name']}-{number}"
        self.host = f"{self.name}.{stateful_set['spec']['serviceName']}.shop.svc.cluster.local"
        self.network, self.work, self.cleanup = f"{SWITCH}-{number}", work, cleanup
        self.folder = work / self.name
        self.log = work / f"{self.name}.log"
        shutil.copytree(work / "secrets/secret", self.folder / "secret")
        for mount in self.container["volumeMounts"]:
            (self.folder / mount["name"]).mkdir()
        run("chgrp", "-R", str(self.spec["securityContext"]["fsGroup"]), self.folder)
        run("chmod", "-R", "g+rwX", self.folder)
        ip(f"netns add {self.network}")
        cleanup.callback(ip, f"netns del {self.network}")
        ip(f"-n {self.network} link add cable up type veth peer name {self.name} netns {SWITCH}")
        ip(f"-n {self.network} link set lo up")
        ip(f"-n {SWITCH} link set {self.name} master hub up")

    def environment(self, container):
        fields = {"metadata.name": self.name, "metadata.namespace": "shop", "spec.nodeName": self.network}
        variables = {"PATH": os.environ["PATH"]}
        for item in container["env"]:
            text = item["value"] if "value" in item else fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
            variables[item["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)
        return variables

    def execute(self, container, command, log=None):
        # `ip netns exec` gives the process mounts of its own.
        steps = [f"mount -n --bind {self.work / name} /etc/{name}" for name in ("hosts", "nsswitch.conf")]
        steps += [f"mount -n -t tmpfs none {folder}" for folder in ("/run", "/var/lib")]
        steps += [f"mount -n -o bind,X-mount.mkdir {self.folder / m['name']} {m['mountPath']}" for m in container["volumeMounts"]]
        steps += ['exec setpriv --reuid {runAsUser} --regid {runAsGroup} --groups {fsGroup} "$@"'.format(**self.spec["securityContext"])]
        with (log or self.log).open("w") as log:
            process = subprocess.Popen(
                ["ip", "netns", "exec", self.network, "sh", "-ec", "\n".join(steps), "sh", *command],
                env=self.environment(container), cwd="/", stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def start(self):
        """Starts the pod at a new address, which the DNS does not know yet."""
        self.address = next(Pod.addresses)
        ip(f"-n {self.network} address flush dev cable")
        ip(f"-n {self.network} address add {self.address}/24 dev cable")
        for container in self.spec["initContainers"]:
            require(self.execute(container, container["command"]).wait(PATIENCE) == 0, f"{self.name} failed to initialize.")
        program, *arguments = self.container.get("command", ["tini", "--", "tickets"])[2:]
        self.process = self.execute(self.container, [self.work / "bin" / program, *arguments])
        self.expect("waiting for a name")
        require(not self.passes("readinessProbe"), f"{self.name} is ready outside a cluster.")

    def stop(self, number):
        self.process.send_signal(number)
        return self.process.wait(self.spec["terminationGracePeriodSeconds"])

    def lockstep(self, *arguments):
        """Runs the command as `kubectl exec` would, and returns its output."""
        log = self.work / "command.log"
        self.execute(self.container, [self.work / "bin/lockstep", *arguments], log).wait(PATIENCE)
        return log.read_text()

    def passes(self, probe):
        request = self.container[probe]["httpGet"]
        port, = (port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"])
        curl = ["curl", "--fail", "--noproxy", "*", "--max-time", "2", f"http://{self.address}:{port}{request['path']}"]
        return subprocess.run(["ip", "netns", "exec", SWITCH, *curl], capture_output=True).returncode == 0

    def expect(self, pattern):
        wait_until(lambda: re.search(pattern, self.log.read_text()), f'"{pattern}" from {self.name}')
        return re.search(pattern, self.log.read_text())

    def ticket(self):
        """Waits until the pod is ready, and returns the ticket that it has drawn."""
        for probe in "startupProbe", "readinessProbe", "livenessProbe":
            wait_until(lambda: self.passes(probe), f"the {probe} of {self.name}")
        return int(self.expect(r"drew ticket (\d+)")[1])


def check_pods(stateful_set, work, cleanup):
    if os.getuid() != 0 or subprocess.run(["ip", "netns", "add", SWITCH]).returncode != 0:
        sys.exit("This check needs root and iproute2, to make network namespaces.")
    cleanup.callback(ip, f"netns del {SWITCH}")
    ip(f"-n {SWITCH} link add hub up type bridge")
    ip(f"-n {SWITCH} address add 10.78.0.1/24 dev hub")
    run(SAMPLE / "make-secrets", work / "secrets", env={"PATH": f"{work}/bin:{os.defpath}"}, stdout=subprocess.DEVNULL)
    (work / "nsswitch.conf").write_text("hosts: files\n")
    pods = [Pod(stateful_set, number, work, cleanup) for number in range(stateful_set["spec"]["replicas"])]

    def publish(known):
        (work / "hosts").write_text("".join(f"{pod.address} {pod.host}\n" for pod in known))

    def start_all():
        publish([])
        for pod in pods:
            pod.start()
        # The first seed's name resolves last.
        publish(pods[1:])
        pods[1].expect("waiting for nodes")
        publish(pods)
        return sorted(pod.ticket() for pod in pods)

    tickets = start_all()
    for pod in reversed(pods):
        require(pod.stop(signal.SIGTERM) == 0, f"{pod.name} did not end with 0 after SIGTERM.")
        pod.start()
        publish(pods)
        tickets.append(pod.ticket())
    members = pods[0].lockstep("members")
    require(all(pod.name in members for pod in pods), "`lockstep members` does not list all pods.")
    # A busy host may earn a note, but nothing is bad.
    wait_until(lambda: '"well":true' in pods[0].lockstep("doctor", "--cluster", "tickets", "--json").replace(" ", ""), "the doctor")
    for pod in pods:
        pod.stop(signal.SIGKILL)
    tickets += start_all()
    require(tickets == list(range(1, len(tickets) + 1)), f"Tickets were lost or repeated: {tickets}.")
    check_store(pods, publish)


def check_store(pods, publish):
    """Runs the pods as kustomization.yaml changes them. kubectl comes from conda-forge."""
    import yaml

    tools = ROOT / ".build-tools/kubectl"
    run(ROOT / "scripts/lib/conda-environment", tools, "kubernetes-client")
    objects = yaml.safe_load_all(subprocess.check_output([tools / "bin/kubectl", "kustomize", SAMPLE]))
    container, = next(item for item in objects if item["kind"] == "StatefulSet")["spec"]["template"]["spec"]["containers"]
    for pod in pods:
        pod.stop(signal.SIGKILL)
        shutil.rmtree(pod.folder / "data/data")
    publish([])
    for pod in pods:
        pod.container = container
        pod.start()
    publish(pods)
    for count, pod in enumerate(pods, 1):
        pod.expect("accepts Redis clients")
        wait_until(lambda: pod.passes("readinessProbe"), f"the store of {pod.name}")
        script = f'exec 3<>/dev/tcp/{pod.address}/6379; printf "AUTH %s\\nINCR a\\n" "$(cat {pod.folder}/secret/password)" >&3; head -n 2 <&3'
        replies = subprocess.check_output(["ip", "netns", "exec", SWITCH, "bash", "-c", script], timeout=PATIENCE)
        require(replies.split() == [b"+OK", b":%d" % count], f"The store of {pod.name} has answered {replies}.")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--static", action="store_true", help="use the programs of the image, which take many minutes to build")
    is_static = parser.parse_args().static
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("Terminated."))
    # The pods run as another user.
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        work = Path(folder)
        work.chmod(0o755)
        with ThreadPoolExecutor() as pool:
            building = pool.submit(build, work / "bin", is_static)
            objects = check_manifest()
            building.result()
        check_unit(work)
        try:
            check_pods(objects["StatefulSet"], work, cleanup)
        finally:
            for log in sorted(work.glob("*.log")):
                print(f"== {log.stem}\n{log.read_text()}")


if __name__ == "__main__":
    main()
