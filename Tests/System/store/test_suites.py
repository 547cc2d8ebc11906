"""Runs Valkey's Tcl suite and redis-py's tests of commands against three nodes."""

import re
import subprocess

from harness.programs import ROOT
from harness.store import NODES, Store

UNITS = [
    *(f"type/{name}" for name in ["string", "incr", "hash", "list", "list-3", "set", "zset", "stream", "stream-cgroups"]),
    *["keyspace", "expire", "multi", "scripting", "pubsub", "scan", "dump", "functions", "slowlog", "acl", "acl-v2"],
]
TAGS = "-needs:debug -needs:repl -needs:save -needs:reset -needs:config-maxmemory -needs:config-resetstat -slow"
SKIPPED = ["/publish to self inside"]
DOCUMENT = ROOT / "docs/store/commands.md"


def run_unit(source, port, unit):
    """Returns the number of tests that pass, and the reports of those that fail."""
    command = ["./runtest", "--host", "127.0.0.1", "--port", str(port), "--singledb", "--ignore-encoding", "--ignore-digest", "--durable"]
    command += ["--no-latency", "--timeout", "600", "--tags", TAGS, "--single", f"unit/{unit}"]
    command += [word for pattern in SKIPPED for word in ("--skiptest", pattern)]
    output = subprocess.run(command, cwd=source, env={"TERM": "dumb", "PATH": "/usr/bin:/bin"}, capture_output=True).stdout
    output = output.decode(errors="replace").split("The End")[0]
    failures = re.findall(r"^\[(?:err|exception|TIMEOUT)\]: (.*\n.*)", output, re.M)
    return len(re.findall(r"^\[ok\]", output, re.M)), failures


def explained_failures():
    """Returns the parts of names of tests that the document lists as failing."""
    table = DOCUMENT.read_text().partition("## Valkey's test suite")[2]
    first_column = re.findall(r"^\|([^|]*)", table, re.M)
    return re.findall(r"`([^`]+)`", "".join(first_column))


def test_the_suite_of_valkey_fails_only_where_the_document_says(suites):
    source = suites / "valkey-source"
    for unit in ["acl", "acl-v2"]:
        path = source / f"tests/unit/{unit}.tcl"
        path.write_text(path.read_text().replace('start_server {tags {"acl external:skip"}}', 'start_server {tags {"acl"}}', 1))
    explained = explained_failures()
    passed = 0
    unexplained = []
    for index, unit in enumerate(UNITS):
        with Store() as store:
            count, failures = run_unit(source, store.ports[index % len(NODES)], unit)
        print(f"{unit}: {count} passed, {len(failures)} failed")
        assert count > 0, f"No test of {unit} has passed."
        passed += count
        unexplained += [failure[:600] for failure in failures if not any(name in failure.partition("\n")[0] for name in explained)]
    assert not unexplained, f"{DOCUMENT} does not explain these failures:\n" + "\n".join(unexplained)
    assert passed >= 1650


def test_most_tests_of_commands_of_redis_py_pass(suites):
    with Store() as store:
        command = [suites / "python/bin/python", "-m", "pytest", "-q", "--tb=no", "--protocol", "3", "--timeout", "40"]
        command += ["--redis-url", f"redis://127.0.0.1:{store.ports[0]}/0", "--redis-mod-url", "redis://127.0.0.1:1"]
        command += ["-m", "not onlycluster and not redismod and not ssl and not replica and not cp_integration", "tests/test_commands.py"]
        output = subprocess.run(command, cwd=suites / "redis-py", capture_output=True, text=True).stdout
    print("\n".join(re.findall(r"^(?:FAILED|ERROR) \S+::(.*)", output, re.M)))
    counts = re.findall(r"(\d+) passed", output)
    assert counts and int(counts[-1]) >= 400, output[-3000:]
