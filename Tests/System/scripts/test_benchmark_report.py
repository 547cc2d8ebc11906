"""A comparison with a peer must fail if one of its measurements has failed, and must not fail because of a missed goal."""

import importlib
import json

import pytest

from harness.programs import ROOT


@pytest.fixture
def report(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "Benchmarks")
    return importlib.import_module("support.report").Report()


@pytest.mark.parametrize("figures", [{"ours": 5}, {"theirs": 5}, {"ours": 0, "theirs": 5}, {"ours": 5, "theirs": 0}])
def test_a_missing_or_zero_figure_fails_the_comparison(report, figures):
    for name, figure in figures.items():
        report.add(name, figure)
    report.at_most(9, "time", "ours", "theirs")
    with pytest.raises(SystemExit, match='missing or zero: "time"'):
        report.finish(as_json=False)


def test_a_missed_goal_is_reported_and_is_no_failure(report, capsys):
    report.add("ours", 6)
    report.add("theirs", 2)
    report.at_most(2, "time", "ours", "theirs")
    report.at_least(2, "rate", "ours", "theirs")
    report.finish(as_json=True)
    goals = json.loads(capsys.readouterr().out)["goals"]
    assert [(goal["value"], goal["met"]) for goal in goals] == [(3, False), (3, True)]
