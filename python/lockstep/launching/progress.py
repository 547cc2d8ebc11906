"""The messages from a rank and its fork server to `lockstep run`. A number is the exit code of the rank."""

from __future__ import annotations

import contextlib
import socket

STARTING = "starting"
# The rank has the state of an elastic training.
TRAINING = "training"
# The rank has left the loop, and may be saving the result.
FINISHED = "finished"
# The rank differs from the other ranks.
REFUSED = "refused"

# None under any other launcher.
connection: socket.socket | None = None


def report(message: str | int) -> None:
    if connection:
        # If the command has died, the kernel is about to end this process.
        with contextlib.suppress(OSError):
            connection.send(str(message).encode())
