"""Child processes that end with their parents."""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import gc
import os
import signal
import stat
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TextIO

from .errors import LockstepError

_PR_SET_PDEATHSIG, _PR_SET_NAME = 1, 15
_MFD_CLOEXEC = 1
_libc = ctypes.CDLL(None, use_errno=True)
_prctl = _libc.prctl


class Failure(Exception):
    """A mistake that the user must fix."""


def say(text: str, file: TextIO | None = None) -> None:
    """Writes one line, which the lines of other processes cannot split."""
    # A closed output must not end the service, and leaves no place to report that.
    with contextlib.suppress(OSError):
        print(text + "\n", end="", file=file or sys.stderr, flush=True)


def report(error: BaseException) -> None:
    say(f"Error: {error}" if isinstance(error, Failure | LockstepError) else "".join(traceback.format_exception(error)).rstrip())


def end_with_parent() -> None:
    _prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))


def set_name(name: str) -> None:
    _prctl(_PR_SET_NAME, name.encode())


def shared_file(name: str) -> int:
    """Returns the descriptor of an empty file in memory, which a process shares with its later forks."""
    # The Python of conda-forge lacks `os.memfd_create`.
    descriptor: int = _libc.memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return descriptor


def start(name: str, body: Callable[[], int | None]) -> int:
    """Runs `body` in a fork, whose exit code is its result. Returns the ID of the process, which `ps` shows with the name."""
    parent = os.getpid()
    sys.stdout.flush()
    if process := os.fork():
        return process
    code = 1
    try:
        end_with_parent()
        set_name(name)
        os.setpgid(0, 0)
        # A service manager signals all processes. The command ends them in order, after the last answer.
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: None)
        signal.signal(signal.SIGUSR1, signal.SIG_DFL)
        if os.getppid() == parent:
            code = body() or 0
    except BaseException as error:
        report(error)
    finally:
        # The fork must reach `_exit` even with a closed output, or it would run its parent's code.
        with contextlib.suppress(Exception):
            sys.stdout.flush()
        os._exit(code)


def ended(processes: list[int]) -> Iterator[tuple[int, int]]:
    """Returns the ID and the exit code of each child that has ended. The code is negative for a signal.

    The processes that such a child has started are killed.
    """
    for process in processes:
        found, status = os.waitpid(process, os.WNOHANG)
        if found:
            end_group(process)
            yield process, os.waitstatus_to_exitcode(status)


def describe(code: int) -> str:
    return f"has ended with the code {code}" if code >= 0 else f"was killed by signal {-code} ({signal.strsignal(-code)})"


def end(process: int) -> None:
    """Kills a child that has not been waited for, and the processes that it has started."""
    os.kill(process, signal.SIGKILL)
    os.waitpid(process, 0)
    end_group(process)


def stop(processes: list[int], seconds: float, gives_up: Callable[[], bool] = lambda: False) -> None:
    """Sends SIGUSR1 to some children, and kills those that have not ended in time."""
    for process in processes:
        os.kill(process, signal.SIGUSR1)
    deadline = time.monotonic() + seconds
    while processes and time.monotonic() < deadline and not gives_up():
        time.sleep(0.02)
        processes = [process for process in processes if not list(ended([process]))]
    for process in processes:
        end(process)


def end_group(process: int) -> None:
    # The group is empty already, or has only processes of another user, which this process cannot end.
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process, signal.SIGKILL)


def descriptors() -> dict[int, str]:
    """Returns the target of each open descriptor."""
    found = {}
    for name in os.listdir("/proc/self/fd"):
        # The descriptor of the listing itself is closed by now.
        with contextlib.suppress(FileNotFoundError):
            found[int(name)] = os.readlink(f"/proc/self/fd/{name}")
    return found


def _is_read_only_file(number: int) -> bool:
    return stat.S_ISREG(os.fstat(number).st_mode) and fcntl.fcntl(number, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY


def obstacle(known: dict[int, str]) -> str | None:
    """Returns the reason why forks of this process would not work: they lack its threads, and would share its connections.

    Args:
        known: The descriptors that were open before the user's code ran.
    """
    # The client of Hugging Face keeps the connection of a download open, and opens another when it needs one.
    if close_session := getattr(sys.modules.get("huggingface_hub.utils"), "close_session", None):
        close_session()
    gc.collect()
    # Nothing waits for the thread of a progress bar, and jemalloc prepares for a fork.
    harmless = {str(thread.native_id) for thread in threading.enumerate() if type(thread).__name__ == "TMonitor"} | {str(os.getpid())}
    for thread in set(os.listdir("/proc/self/task")) - harmless:
        # A thread that has just ended is no obstacle.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if not Path("/proc/self/task", thread, "comm").read_text().startswith("jemalloc"):
                return "has started a thread"
    for number, target in descriptors().items() - known.items():
        is_log = fcntl.fcntl(number, fcntl.F_GETFL) & os.O_APPEND or target in (known.get(1), known.get(2))
        if not (is_log or _is_read_only_file(number) or target in ("/dev/null", "/dev/urandom")):
            return f"has left {target} open"
    return None


def reopen_files() -> None:
    """Gives a fork its own positions in the files that it reads."""
    for number in descriptors():
        if number > 2 and _is_read_only_file(number):
            own = os.open(f"/proc/self/fd/{number}", os.O_RDONLY)
            os.lseek(own, os.lseek(number, 0, os.SEEK_CUR), os.SEEK_SET)
            os.dup2(own, number, inheritable=os.get_inheritable(number))
            os.close(own)


def separate_from_parent() -> None:
    """Gives a fork its own positions in the files that it reads, and its own random numbers."""
    reopen_files()
    # Python's own generator sees to this by itself.
    for name in ("numpy.random", "torch"):
        if module := sys.modules.get(name):
            module.seed()


def restore_signals() -> None:
    """Undoes the handlers of `start`, for the processes that the user's code forks."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
