"""Commands, and child processes that end with their test. `settings` are always variables to add to the environment."""

import contextlib
import multiprocessing
import os
import re
import signal
import subprocess

from .programs import LOCKSTEP
from .waiting import until


def run(line, *words, settings=None, timeout=60, codes=(0,), **options):
    """Runs a command that must exit with one of `codes`, and returns its output. Only a text in `line` is split at spaces."""
    start = line.split() if isinstance(line, str) else [line]
    command = [str(word) for word in [*start, *words]]
    options.setdefault("env", os.environ | (settings or {}))
    result = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=timeout, check=False, **options)
    assert result.returncode in codes, f"`{' '.join(command)}` has failed with {result.returncode}: {result.stdout}{result.stderr}"
    return result.stdout


def run_lockstep(line, *words, **options):
    """Runs the command `lockstep` with these arguments, as `run` does."""
    return run(LOCKSTEP, *line.split(), *words, **options)


class Process(subprocess.Popen):
    """A child process, which is killed at the end of a `with` block.

    With `log`, its output and its errors are appended to that file. Otherwise its input and its output are pipes of text.
    With `start_new_session`, its descendants are killed together with it.
    """

    def __init__(self, command, settings=None, log=None, **options):
        self.log = log
        self._leads_session = options.get("start_new_session", False)
        options.setdefault("env", os.environ | (settings or {}))
        words = [str(word) for word in command]
        if log is None:
            super().__init__(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options)
            return
        with open(log, "ab") as file:
            self._log_offset = file.tell()
            super().__init__(words, stdout=file, stderr=file, **options)

    def __exit__(self, *failure):
        self.end()
        super().__exit__(*failure)

    @property
    def output(self):
        """The text that the log has gained since the process started."""
        return self.log.read_bytes()[self._log_offset :].decode(errors="replace")

    def wait_for_output(self, pattern, seconds):
        """Returns the first match of a regular expression in the output, as soon as there is one."""
        return until(
            lambda: re.search(pattern, self.output, re.MULTILINE),
            lambda: f'"{pattern}" appears in {self.log}, which ends with:\n{self.output[-3000:]}',
            seconds,
            interval=0.1,
        )

    def end(self, seconds=60):
        """Kills the process, and waits for it."""
        if self._leads_session:
            # The group is gone if all of its processes have ended.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.kill()
        self.wait(seconds)

    @contextlib.contextmanager
    def stopped(self):
        """Stops the process for a `with` block."""
        self.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.send_signal(signal.SIGCONT)


class Processes(contextlib.ExitStack):
    """Child processes, which are all killed at the end of a `with` block."""

    def start(self, command, settings=None, log=None, **options):
        return self.enter_context(Process(command, settings, log, **options))


def end_together(processes, by=signal.SIGKILL, seconds=120):
    """Sends a signal to all processes before it waits for any, so that no process has time to react to the end of another."""
    for process in processes:
        process.send_signal(by)
    for process in processes:
        process.wait(seconds)


def print_log_ends(folder, lines=25):
    for log in sorted(folder.glob("*.log")):
        print(f"The end of {log.name}:", *log.read_text(errors="replace").splitlines()[-lines:], sep="\n")


def interrupt_on_signals():
    """Makes SIGHUP and SIGTERM raise `KeyboardInterrupt`, so that `with` blocks end their processes and their faults."""
    numbers = [signal.SIGHUP, signal.SIGINT, signal.SIGTERM]

    def interrupt(*_):
        # A second signal must not interrupt the cleaning. A handler is not inherited by commands, as SIG_IGN would be.
        for number in numbers:
            signal.signal(number, lambda *_: None)
        raise KeyboardInterrupt

    for number in numbers:
        signal.signal(number, interrupt)


def in_processes(function, argument_lists, jobs):
    """Calls a function with each list of arguments, in `jobs` processes, and returns the results."""
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        results = pool.starmap_async(function, argument_lists, chunksize=1)
        # The end of the block would send SIGTERM, whose handler never runs in a worker that is just beginning to wait for a lock.
        pool.close()
        pool.join()
        return results.get()
