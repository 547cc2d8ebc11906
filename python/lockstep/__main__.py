"""The `lockstep` command."""

import os
import signal
import sys

from ._library import binary


def main() -> None:
    """Replaces this process by the command that the wheel contains. Only `lockstep serve` and `lockstep run` are written in Python."""
    if sys.argv[1:2] == ["serve"]:
        from .serving.command import serve

        sys.exit(serve(sys.argv[2:]))
    if sys.argv[1:2] == ["run"]:
        from .launching.command import run

        sys.exit(run(sys.argv[2:]))
    # Python ignores this signal, and the command would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execv(binary("lockstep"), ["lockstep", *sys.argv[1:]])


if __name__ == "__main__":
    main()
