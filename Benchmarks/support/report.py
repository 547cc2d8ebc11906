"""The figures of a comparison and its goals, in the form of the reports of `lockstep-perf`."""

import argparse
import dataclasses
import json
import sys

MILLISECOND = 1_000_000


def option_parser(name, description, seconds):
    """Returns a parser with the options that all comparisons with a report have. `seconds` is the default, or None for no such option."""
    parser = argparse.ArgumentParser(prog=f"Benchmarks/run {name}", description=description)
    parser.add_argument("--json", action="store_true", help="print the result as one line of JSON")
    if seconds:
        parser.add_argument("--seconds", type=positive(type(seconds)), default=seconds, help=f"the length of a measurement ({seconds})")
    return parser


def positive(kind):
    """Returns a type for `argparse` that takes only numbers above zero."""

    def positive_number(text):
        if not kind(text) > 0:
            raise ValueError(text)
        return kind(text)

    return positive_number


@dataclasses.dataclass
class Goal:
    name: str
    # None if a figure is missing or zero, which means that its measurement has failed.
    ratio: float | None
    bound: float
    is_lower_bound: bool

    @property
    def is_met(self):
        if self.ratio is None:
            return False
        return self.ratio >= self.bound if self.is_lower_bound else self.ratio <= self.bound

    def __str__(self):
        ratio = "none" if self.ratio is None else f"{self.ratio:.3f}"
        wanted = f"at {'least' if self.is_lower_bound else 'most'} {round(self.bound, 3):g}"
        return f"{self.name:<68}{ratio:>12}   {wanted}{'' if self.is_met else ': missed'}"


class Report:
    def __init__(self):
        self.figures = {}
        self.goals = []

    def add(self, name, figure):
        self.figures[name] = round(figure)

    def at_least(self, bound, name, measured, reference):
        """Adds a goal for the ratio of two figures, which are given by their names. The reference may also be a number."""
        self.goals.append(Goal(name, self._ratio(measured, reference), bound, is_lower_bound=True))

    def at_most(self, bound, name, measured, reference):
        self.goals.append(Goal(name, self._ratio(measured, reference), bound, is_lower_bound=False))

    def finish(self, as_json):
        """Prints the report, and then exits with a failure if a goal lacks a figure. A goal that is only missed is no failure."""
        print(self._json() if as_json else self._text())
        incomplete = [f'"{goal.name}"' for goal in self.goals if goal.ratio is None]
        if incomplete:
            sys.exit(f"These goals have a figure that is missing or zero: {', '.join(incomplete)}.")

    def _ratio(self, measured, reference):
        dividend = self.figures.get(measured, 0)
        divisor = self.figures.get(reference, 0) if isinstance(reference, str) else reference
        return dividend / divisor if dividend > 0 and divisor > 0 else None

    def _text(self):
        figures = [f"  {name:<68}{figure:>16,}" for name, figure in self.figures.items()]
        return "\n".join([*figures, "", *(f"  {goal}" for goal in self.goals)]).rstrip()

    def _json(self):
        goals = [{"name": goal.name, "value": goal.ratio, "bound": goal.bound, "met": goal.is_met} for goal in self.goals]
        return json.dumps({"figures": self.figures, "goals": goals})
