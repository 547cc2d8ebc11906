#!/usr/bin/env python3
"""Runs Valkey's Tcl suite and redis-py's tests of commands against three nodes.

usage: suites.py VALKEY-SOURCE REDIS-PY-SOURCE [UNIT ...]

Fails if too few tests pass, or if a test of Valkey fails that docs/store/commands.md does not name.
"""

import pathlib
import re
import subprocess
import sys

from harness import Store

UNITS = """type/string type/incr type/hash type/list type/list-3 type/set type/zset type/stream type/stream-cgroups keyspace expire multi
scripting pubsub scan""".split()
TAGS = "-needs:debug -needs:repl -needs:save -needs:reset -needs:config-maxmemory -needs:config-resetstat -slow"
# The tests of functions and of keyspace notifications would wait for their timeout.
SKIPPED = ["/(?i)function", "/(?i)keyspace notif", "/publish to self inside"]
DOCUMENT = pathlib.Path(__file__).resolve().parents[3] / "docs/store/commands.md"


def run_unit(source, port, unit):
    """Returns the number of tests that pass, and the reports of those that fail."""
    command = ["./runtest", "--host", "127.0.0.1", "--port", str(port), "--singledb", "--ignore-encoding", "--ignore-digest", "--durable"]
    command += ["--no-latency", "--timeout", "600", "--tags", TAGS, "--single", f"unit/{unit}"]
    command += [word for pattern in SKIPPED for word in ("--skiptest", pattern)]
    output = subprocess.run(command, cwd=source, env={"TERM": "dumb", "PATH": "/usr/bin:/bin"}, capture_output=True).stdout
    output = output.decode(errors="replace").split("The End")[0]
    failures = re.findall(r"^\[(?:err|exception|TIMEOUT)\]: (.*\n.*)", output, re.M)
    return len(re.findall(r"^\[ok\]", output, re.M)), failures


def main(valkey, redis_py, *units):
    scripting = pathlib.Path(valkey, "tests/unit/scripting.tcl")
    scripting.write_text(scripting.read_text().replace("foreach is_eval {0 1}", "foreach is_eval {1}", 1))
    first_column = re.findall(r"^\|([^|]*)", DOCUMENT.read_text().partition("## Valkey's test suite")[2], re.M)
    named = re.findall(r"`([^`]+)`", "".join(first_column))
    passed, unexplained = 0, 0
    with Store() as store:
        for index, unit in enumerate(units or UNITS):
            count, failures = run_unit(valkey, store.ports[index % 3], unit)
            print(f"{unit}: {count} passed, {len(failures)} failed", flush=True)
            passed += count
            if count == 0:
                sys.exit(f"No test of {unit} has passed.")
            for failure in failures:
                if not any(name in failure.split("\n")[0] for name in named):
                    unexplained += 1
                    print("  not explained:", failure[:600].replace("\n", "\n    "))
        if units:
            return unexplained
        command = [sys.executable, "-m", "pytest", "-q", "--tb=no", "--protocol", "3", "--timeout", "40", "tests/test_commands.py"]
        command += ["--redis-url", f"redis://127.0.0.1:{store.ports[0]}/0", "--redis-mod-url", "redis://127.0.0.1:1"]
        command += ["-m", "not onlycluster and not redismod and not ssl and not replica and not cp_integration"]
        output = subprocess.run(command, cwd=redis_py, capture_output=True, text=True).stdout
    print("\n".join(re.findall(r"^(?:FAILED|ERROR) \S+::(.*)", output, re.M)))
    python_passed = int((re.findall(r"(\d+) passed", output) or [0])[-1])
    print(f"Valkey's suite: {passed} passed, of at least 1250. redis-py's test_commands: {python_passed} passed, of at least 400.")
    return unexplained or passed < 1250 or python_passed < 400


if __name__ == "__main__":
    sys.exit(1 if main(*sys.argv[1:]) else 0)
