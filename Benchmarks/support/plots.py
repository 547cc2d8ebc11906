"""Line charts in one style."""

import matplotlib.figure
import matplotlib.ticker

# People with any common kind of color blindness can tell these colors apart.
BLUE = "#0072b2"
GREEN = "#009e73"
ORANGE = "#d55e00"
GRAY = "#777777"


def new_axes(title, x_label, y_label):
    axes = matplotlib.figure.Figure(figsize=(7, 4), layout="constrained").subplots()
    axes.set(title=title, xlabel=x_label, ylabel=y_label)
    axes.grid(color="#dddddd")
    return axes


def draw_line(axes, label, points, color, is_dashed=False):
    """Draws the points of a dictionary from x to y. Without points, the legend gets no entry."""
    if points:
        axes.plot(list(points), list(points.values()), "o--" if is_dashed else "o-", label=label, color=color, markersize=4)


def use_decades(axes, unit):
    """Makes the y axis logarithmic, with labels such as "10 µs"."""
    axes.set_yscale("log")
    axes.yaxis.set_major_formatter(matplotlib.ticker.EngFormatter(unit))
    axes.yaxis.set_minor_formatter(matplotlib.ticker.LogFormatter(labelOnlyBase=True))
    # An axis within one decade would have no label.
    low, high = axes.get_ylim()
    ticks = axes.get_yticks()
    axes.set_ylim(max(ticks[ticks <= low]), min(ticks[ticks >= high]))


def save(axes, path):
    """Writes an SVG file, which is the same for the same figures."""
    axes.legend()
    path.parent.mkdir(parents=True, exist_ok=True)
    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "lockstep"}):
        axes.figure.savefig(path, format="svg", metadata={"Date": None})
