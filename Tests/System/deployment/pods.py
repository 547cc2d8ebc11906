"""Imitates the pods of the Helm chart without a container engine."""

import os
import re
import shutil

import yaml

from harness.namespaces import Network
from harness.ports import get_page
from harness.processes import run, run_lockstep
from harness.programs import ROOT
from harness.waiting import until

CHART = ROOT / "deploy/chart"
NAMESPACE = "shop"
TIMEOUT_SECONDS = 30


def render(*values):
    """Returns the chart's objects by their kinds."""
    manifest = run("helm template tickets --namespace", NAMESPACE, CHART, "--set", ",".join(["image=tickets:1", *values]))
    return {item["kind"]: item for item in yaml.safe_load_all(manifest) if item}


class StatefulSet:
    """The pods of a manifest. Their DNS is the file `hosts` in `folder`, and their programs are in its folder `bin`."""

    def __init__(self, manifest, folder, processes):
        self.manifest = manifest
        self.folder = folder
        self.processes = processes
        self.network = Network()
        run_lockstep("setup --cluster tickets tickets-0 tickets-1 tickets-2 --out", folder / "secrets")
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        self.pods = [Pod(self, number) for number in range(manifest["spec"]["replicas"])]

    def publish(self, pods):
        """Lets the DNS know exactly these pods."""
        (self.folder / "hosts").write_text("".join(f"{pod.host.address} {pod.domain_name}\n" for pod in pods))


class Pod:
    """A pod. Its network is a namespace, and its volumes are folders."""

    def __init__(self, stateful_set, number):
        manifest = stateful_set.manifest
        self.set = stateful_set
        self.spec = manifest["spec"]["template"]["spec"]
        [self.container] = self.spec["containers"]
        self.name = f"{manifest['metadata']['name']}-{number}"
        self.domain_name = f"{self.name}.{manifest['spec']['serviceName']}.{NAMESPACE}.svc.cluster.local"
        self.host = stateful_set.network.add_host(f"machine-{number}")
        self.volumes = stateful_set.folder / self.name
        self.process = None

        shutil.copytree(stateful_set.folder / "secrets/secret", self.volumes / "secret")
        for mount in self.container["volumeMounts"]:
            (self.volumes / mount["name"]).mkdir()
        run("chgrp -R", self.spec["securityContext"]["fsGroup"], self.volumes)
        run("chmod -R g+rwX", self.volumes)

    def start(self):
        """Starts the pod at a new address, which the DNS does not know yet."""
        self.host.change_address()
        for container in self.spec["initContainers"]:
            assert self._execute(container, container["command"]).wait(TIMEOUT_SECONDS) == 0, f"{self.name} has failed to initialize."
        _tini, _separator, program, *arguments = self.container.get("command", ["tini", "--", "tickets"])
        self.process = self._execute(self.container, [self.set.folder / "bin" / program, *arguments, *self.container.get("args", [])])
        self.expect("waiting for a name")
        assert not self.passes("readinessProbe"), f"{self.name} is ready outside a cluster."

    def stop(self, by):
        """Sends a signal, and returns the exit code."""
        self.process.send_signal(by)
        return self.process.wait(self.spec["terminationGracePeriodSeconds"])

    def lockstep(self, line):
        """Runs the command as `kubectl exec` would, and returns its output."""
        process = self._execute(self.container, [self.set.folder / "bin/lockstep", *line.split()], log="commands")
        process.wait(TIMEOUT_SECONDS)
        return process.output

    def passes(self, probe):
        request = self.container[probe]["httpGet"]
        [port] = [port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"]]
        code, _ = get_page(self.host.address, port, request["path"], timeout=2)
        return code == 200

    def wait_for(self, probe):
        until(lambda: self.passes(probe), f"{self.name} passes its {probe}", TIMEOUT_SECONDS, interval=0.1)

    def expect(self, pattern):
        return self.process.wait_for_output(pattern, TIMEOUT_SECONDS)

    def ticket(self):
        """Waits until the pod is ready, and returns the ticket that it has drawn."""
        for probe in ["startupProbe", "readinessProbe", "livenessProbe"]:
            self.wait_for(probe)
        return int(self.expect(r"drew ticket (\d+)")[1])

    def _environment(self, container):
        fields = {"metadata.name": self.name, "spec.nodeName": self.host.name}
        variables = {"PATH": os.environ["PATH"]}
        for item in container["env"]:
            text = item["value"] if "value" in item else fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
            variables[item["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)
        return variables

    def _execute(self, container, command, log=None):
        steps = [f"mount -n --bind {self.set.folder / name} /etc/{name}" for name in ["hosts", "nsswitch.conf"]]
        steps += [f"mount -n -t tmpfs none {folder}" for folder in ["/run", "/var/lib"]]
        for mount in container["volumeMounts"]:
            steps.append(f"mount -n -o bind,X-mount.mkdir {self.volumes / mount['name']} {mount['mountPath']}")
        steps.append('exec setpriv --reuid {runAsUser} --regid {runAsGroup} --groups {fsGroup} "$@"'.format(**self.spec["securityContext"]))
        words = self.host.command("sh", "-ec", "\n".join(steps), "sh", *command, has_own_mounts=True)
        return self.set.processes.start(words, log=self.set.folder / f"{log or self.name}.log", env=self._environment(container), cwd="/")
