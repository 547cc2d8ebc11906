"""A check that cannot run must fail. These tests run a copy of the scripts, which installs and builds nothing."""

import re
import shutil
import subprocess

import pytest

from harness.programs import ROOT


@pytest.fixture
def scripts(tmp_path):
    folder = shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    for name in ["setup", "build"]:
        (folder / name).write_text("#!/bin/sh\n")
    return folder


def check(scripts, *arguments):
    """Runs a check on a machine that has only the basic tools."""
    tools = scripts.with_name("bin")
    tools.mkdir()
    for tool in ["bash", "cut", "dirname", "grep", "head", "mkdir", "mktemp", "rm", "tail"]:
        (tools / tool).symlink_to(shutil.which(tool))
    return subprocess.run([scripts / "check", *arguments], env={"PATH": str(tools)}, capture_output=True, text=True)


@pytest.mark.parametrize("name", ["store", "python", "retrieval"])
def test_a_check_fails_without_micromamba(scripts, name):
    run = check(scripts, name)
    assert run.returncode == 1
    assert "micromamba is missing" in run.stderr


@pytest.mark.parametrize("name", ["everything", "files", "fuzz", "namespaces", "slow"])
def test_a_check_fails_without_its_tools(scripts, name):
    assert f"These checks have failed: {name}" in check(scripts, name).stderr


@pytest.mark.parametrize("code", [0, 1, 77])
def test_only_the_exit_code_zero_passes(scripts, code):
    (scripts / "checks/package").write_text(f"#!/bin/sh\nexit {code}\n")
    assert (check(scripts, "package").returncode == 0) == (code == 0)


def test_every_check_is_in_the_list(scripts):
    listed = check(scripts, "unknown").stderr.partition("The names are:")[2].split()
    shell_checks = [path.name for path in (scripts / "checks").iterdir() if path.is_file()]
    system_checks = re.findall(r"^    ([a-z-]+)\)$", (scripts / "lib/system-check").read_text(), re.M)
    assert sorted(listed) == sorted(shell_checks + system_checks)


def test_a_check_gets_its_options(scripts):
    (scripts / "checks/package").write_text('#!/bin/sh\necho "$# $*"\n')
    assert check(scripts, "package", "--seconds", "two words").stdout == "2 --seconds two words\n"


def test_the_workflow_runs_each_slow_check_once():
    names = re.findall(r'^    "([a-z-]+) +(?:-|debug|release|samples) ', (ROOT / "scripts/check").read_text(), re.M)
    jobs = re.search(r"checks:\n((?: +- .*\n)+)", (ROOT / ".github/workflows/ci.yml").read_text())[1]
    assert sorted(re.findall(r"[a-z][a-z-]*", jobs)) == sorted(names)


def test_the_workflow_builds_each_version_of_swift_that_is_claimed():
    built = set(re.findall(r"swift:(\d+\.\d+)", (ROOT / ".github/workflows/ci.yml").read_text()))
    search = ["git", "grep", "-hoE", r"Swift [0-9]+\.[0-9]+", "--", "*.md", "scripts", ":!findings"]
    claimed = {line.split()[1] for line in subprocess.check_output(search, cwd=ROOT, text=True).splitlines()}
    assert claimed == built
