"""Checks the alert rules, the queries of the dashboard and the metrics of running nodes, with promtool."""

import json
import re
import secrets
import signal

from harness.ports import LOOPBACK, free_ports, get_page
from harness.processes import Process, end_together, run
from harness.programs import ROOT, built, require
from harness.waiting import until

ALERTS = ROOT / "deploy/chart/monitoring/alerts.yml"
DASHBOARD = ALERTS.with_name("dashboard.json")
PAGE = ROOT / "docs/operating/monitoring.md"


def metric_names(text):
    return {name.removesuffix("_bucket") for name in re.findall(r"lockstep_\w+\b(?!…)", text)}


def dashboard_rules():
    """Returns the queries of the dashboard as recording rules, which promtool can check."""
    panels = json.loads(DASHBOARD.read_text())["panels"]
    return [{"record": f"panel:{panel['id']}", "expr": target["expr"]} for panel in panels for target in panel.get("targets", [])]


def scrape(command, port, awaited, environment=None):
    """Runs a node, and returns its metrics once they contain a text."""

    def read():
        assert node.poll() is None, f"{command[0]} has ended before it served {awaited}."
        _, text = get_page(LOOPBACK, port, "/metrics", timeout=10)
        return text if awaited in text else None

    with Process(command, env=environment) as node:
        metrics = until(read, f"{command[0]} serves {awaited}", 60, interval=0.25)
        end_together([node], by=signal.SIGTERM)
    return metrics


def lone_node(port):
    """Returns the settings of a cluster of one node."""
    return {
        "LOCKSTEP_CLUSTER": f"metrics-{port}",
        "LOCKSTEP_EXPECTING": "1",
        "LOCKSTEP_KEY": secrets.token_hex(16),
        "LOCKSTEP_MONITORING": f"{LOOPBACK}:{port}",
    }


def scrape_demo():
    """Returns the metrics of a group in memory that is being called."""
    [port] = free_ports(1)
    options = f"--plain --members 1 --callers 1 --seconds 60 --monitoring {port}".split()
    return scrape([built("lockstep-demo"), *options], port, "lockstep_update_duration_seconds_bucket")


def scrape_tickets(directory):
    """Returns the metrics of a durable group."""
    [port] = free_ports(1)
    environment = lone_node(port) | {"LOCKSTEP_NAME": "a", "LOCKSTEP_DATA_DIRECTORY": directory}
    return scrape([built("Tickets")], port, "lockstep_log_bytes", environment)


def scrape_store(directory):
    """Returns the metrics of a store that waits for its mirror and its witness."""
    port, member_port, witness_port = free_ports(3)
    environment = lone_node(port) | {
        "LOCKSTEP_LISTEN": f"{LOOPBACK}:{member_port}",
        "LOCKSTEP_SEEDS": f"{LOOPBACK}:{member_port}",
        "LOCKSTEP_SECURITY": "plaintext",
        "LOCKSTEP_MIRROR": f"witness:{LOOPBACK}:{witness_port}",
    }
    return scrape([built("lockstep"), "store", "--data", directory, "--port=0"], port, "lockstep_mirror_witness_missing", environment)


def test_the_alerts_and_the_queries_of_the_dashboard_are_valid(tmp_path):
    require("promtool")
    rules = tmp_path / "dashboard.yml"
    rules.write_text(json.dumps({"groups": [{"name": "dashboard", "rules": dashboard_rules()}]}))
    run("promtool check rules", ALERTS, rules)


def test_the_page_has_each_metric_that_a_query_names():
    queried = metric_names(str(dashboard_rules()) + ALERTS.read_text())
    assert queried <= metric_names(PAGE.read_text())


def test_nodes_serve_valid_metrics_and_exactly_those_of_the_page(tmp_path):
    require("promtool")
    # These nodes run without TLS. RenewalTests checks the metric of a certificate.
    served = {"lockstep_certificate_expiry_timestamp_seconds"}
    for metrics in [scrape_demo(), scrape_tickets(tmp_path / "tickets"), scrape_store(tmp_path / "store")]:
        run("promtool check metrics", input=metrics)
        served.update(re.findall(r"# TYPE (\w+)", metrics))
    # The page names the gauges of a module only by their prefix, as in `lockstep_files…`.
    page = PAGE.read_text()
    prefixes = tuple(re.findall(r"(lockstep_\w+)…", page))
    assert {name for name in served if not name.startswith(prefixes)} == metric_names(page)
