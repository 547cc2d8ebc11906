"""Child processes that end with their parents."""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

from ..errors import LockstepError

_PR_SET_PDEATHSIG, _PR_SET_NAME = 1, 15
_prctl = ctypes.CDLL(None).prctl


def say(text: str) -> None:
    """Writes one line, which the lines of other processes cannot split."""
    with contextlib.suppress(OSError):
        sys.stderr.write(text + "\n")
        sys.stderr.flush()


def start(name: str, body: Callable[[], int | None]) -> int:
    """Runs `body` in a fork, whose exit code is its result. Returns the ID of the process, which `ps` shows with the name."""
    parent = os.getpid()
    sys.stdout.flush()
    if process := os.fork():
        return process
    code = 1
    try:
        _prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        _prctl(_PR_SET_NAME, name.encode())
        # A terminal and a service manager signal all processes. The command ends them in order, after the last answer.
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: None)
        if os.getppid() == parent:
            code = body() or 0
    except (LockstepError, OSError) as error:
        say(f"{name}: {error}" if isinstance(error, LockstepError) else traceback.format_exc().rstrip())
    except BaseException:
        say(traceback.format_exc().rstrip())
    finally:
        with contextlib.suppress(Exception):
            sys.stdout.flush()
        os._exit(code)


def ended(processes: list[int]) -> Iterator[tuple[int, int]]:
    """Returns the ID and the exit code of each child that has ended. The code is negative for a signal."""
    for process in processes:
        found, status = os.waitpid(process, os.WNOHANG)
        if found:
            yield process, os.waitstatus_to_exitcode(status)


def describe(code: int) -> str:
    return f"has ended with the code {code}" if code >= 0 else f"was killed by signal {-code} ({signal.strsignal(-code)})"


def has_native_threads() -> bool:
    """Returns True if a library has started threads that a fork would lack. The thread of jemalloc prepares for a fork."""
    native = set(os.listdir("/proc/self/task")) - {str(thread.native_id) for thread in threading.enumerate()}
    with contextlib.suppress(FileNotFoundError):
        native = {thread for thread in native if not Path("/proc/self/task", thread, "comm").read_text().startswith("jemalloc")}
    return bool(native)
