"""The messages from a rank and its fork server to `lockstep run`. A number is the exit code of the rank."""

from __future__ import annotations

import contextlib
import os
import signal
import socket

STARTING = "starting"
# The rank has the state of an elastic training.
TRAINING = "training"
# The rank has taken the last step, and may be saving the result.
FINISHED = "finished"
# The rank has left its loop earlier, by `break` or by an exception. It may be saving the result too.
LEFT = "left"
# The rank differs from the other ranks.
REFUSED = "refused"
# The rank was restarted, and no other rank has the state any more.
STRANDED = "stranded"
# The beginning of a message with which a rank begins a loop. The number of a later loop is greater.
GOAL = "goal "
# The beginning of a message that names another rank, which the training has left out.
LEFT_OUT = "left out "

# The signals that the command passes on to the ranks. It ends after those of the first kind.
ENDING_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)
USER_SIGNALS = (signal.SIGUSR1, signal.SIGUSR2)

# None under any other launcher.
connection: socket.socket | None = None


def is_restart() -> bool:
    return connection is not None and os.environ["TORCHELASTIC_RESTART_COUNT"] != "0"


def report(message: str | int) -> None:
    if connection:
        # If the command has died, the kernel is about to end this process.
        with contextlib.suppress(OSError):
            connection.send(str(message).encode())
