#!/usr/bin/env python3
"""Checks the alert rules, the queries of the dashboard and the metrics of running nodes with promtool.

Usage: scripts/checks/monitoring [PATH OF lockstep-demo [PATH OF Tickets]]

Without a second path it builds Tickets, the program of Samples/Deployment.
"""

import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

os.chdir(pathlib.Path(__file__).resolve().parents[2])
FOLDER = pathlib.Path("Samples/Deployment/monitoring")


def provide_promtool():
    """Unpacks Debian's promtool if there is none. In Debian 12 it is part of a package whose installation would start a server."""
    tools = pathlib.Path(".build/tools").resolve()
    os.environ["PATH"] += f":{tools}/usr/bin"
    if shutil.which("promtool"):
        return
    tools.mkdir(parents=True, exist_ok=True)
    for package in ["promtool", "prometheus"]:
        if subprocess.run(["apt-get", "download", package], cwd=tools, capture_output=True).returncode == 0:
            subprocess.run(["dpkg-deb", "--extract", max(tools.glob("*.deb")), tools], check=True)
            return
    sys.exit("promtool is missing, and its package cannot be fetched. Run `apt-get update`, or install promtool.")


def names(text):
    return {name.removesuffix("_bucket") for name in re.findall(r"lockstep_\w+\b(?!…)", text)}


def check_rules():
    """Checks the syntax of all queries, and returns the metrics that they name."""
    panels = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
    rules = [{"record": f"panel:{p['id']}", "expr": target["expr"]} for p in panels for target in p.get("targets", [])]
    with tempfile.NamedTemporaryFile("w") as file:
        print(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}), file=file, flush=True)
        subprocess.run(["promtool", "check", "rules", FOLDER / "alerts.yml", file.name], check=True)
    return names(str(rules) + (FOLDER / "alerts.yml").read_text())


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def scrape(command, port, awaited, environment=None):
    """Runs a node, and returns its metrics once they contain a text."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    deadline = time.monotonic() + 60
    with subprocess.Popen(command, env=environment) as node:
        try:
            while node.poll() is None and time.monotonic() < deadline:
                time.sleep(0.25)
                try:
                    text = direct.open(f"http://127.0.0.1:{port}/metrics", timeout=10).read().decode()
                except OSError:
                    continue
                if awaited in text:
                    return text
        finally:
            node.terminate()
    sys.exit(f"{command[0]} has not served {awaited}.")


def scrape_demo(program):
    """Returns the metrics of a group in memory that is being called."""
    port = free_port()
    options = f"--plain --members 1 --callers 1 --seconds 60 --monitoring {port}".split()
    return scrape([program, *options], port, "lockstep_update_duration_seconds_bucket")


def scrape_tickets(program):
    """Returns the metrics of a durable group."""
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        settings = {"CLUSTER": f"metrics-{port}", "NAME": "a", "EXPECTING": "1", "KEY": os.urandom(16).hex(),
                    "DATA_DIRECTORY": directory, "MONITORING": f"127.0.0.1:{port}"}
        return scrape([program], port, "lockstep_log_bytes", {f"LOCKSTEP_{key}": value for key, value in settings.items()})


def scrape_store(program):
    """Returns the metrics of a store that waits for its mirror and its witness."""
    port, member, witness = free_port(), f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    settings = {"CLUSTER": f"metrics-{port}", "EXPECTING": "1", "KEY": os.urandom(16).hex(), "LISTEN": member, "SEEDS": member,
                "SECURITY": "plaintext", "MIRROR": f"witness:{witness}", "MONITORING": f"127.0.0.1:{port}"}
    environment = {f"LOCKSTEP_{key}": value for key, value in settings.items()}
    with tempfile.TemporaryDirectory() as directory:
        return scrape([program, "store", "--data", directory, "--port=0"], port, "lockstep_mirror_witness_missing", environment)


provide_promtool()
queried = check_rules()
page = pathlib.Path("docs/operating/monitoring.md").read_text()
# The page names the gauges of a module only by their prefix, as in `lockstep_files…`.
documented, prefixes = names(page), tuple(re.findall(r"(lockstep_\w+)…", page))
if unknown := queried - documented:
    sys.exit(f"Queries name metrics that docs/operating/monitoring.md lacks: {sorted(unknown)}")
if not sys.argv[2:]:
    subprocess.run(["scripts/build" --consumer, "Samples/Deployment"], check=True)
demo, tickets = sys.argv[1:] + [".build-strict/debug/lockstep-demo", ".build-strict/debug/Tickets"][len(sys.argv[1:]):]
# These nodes run without TLS. RenewalTests checks the metric of a certificate.
served = {"lockstep_certificate_expiry_timestamp_seconds"}
for metrics in scrape_demo(demo), scrape_tickets(tickets), scrape_store(pathlib.Path(demo).with_name("lockstep")):
    subprocess.run(["promtool", "check", "metrics"], input=metrics, text=True, check=True)
    served.update(re.findall(r"# TYPE (\w+)", metrics))
if different := documented ^ {name for name in served if not name.startswith(prefixes)}:
    sys.exit(f"The nodes and docs/operating/monitoring.md differ in these metrics: {sorted(different)}")
