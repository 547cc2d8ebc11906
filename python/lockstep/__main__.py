"""The `lockstep` command."""

import os
import signal
import sys

from ._library import binary


def main() -> None:
    """Replaces this process by the command that the wheel contains."""
    # Python ignores this signal, and the command would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execv(binary("lockstep"), ["lockstep", *sys.argv[1:]])


if __name__ == "__main__":
    main()
