"""Moves a script into namespaces of its own, so that it leaves no process, mount or link behind.

The files are in memory and the priority is raised, so that an injected fault is the only slowness, even on a busy machine.
"""

import multiprocessing
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

MEMORY = Path("/run")
SLOW_SYNC = MEMORY / "slow_sync"
NICENESS = -15
ENDING_SIGNALS = [signal.SIGHUP, signal.SIGINT, signal.SIGTERM]


def run(line):
    """Runs a command whose words are separated by spaces, and returns its output."""
    result = subprocess.run(line.split(), capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, f"`{line}` has failed: {result.stdout}{result.stderr}"
    return result.stdout


def isolate(*tools):
    """Starts the script again in new namespaces, and returns only there. `tools` names further programs that the script needs."""
    if os.getpid() != 1:
        for tool in ["unshare", "nsenter", "ip", "tc", "ss", "nft", "cc", "mkfs.ext4", "fsfreeze", *tools]:
            if not shutil.which(tool):
                sys.exit(f'The program "{tool}" is missing. Install it, and try again.')
        sys.exit(_run_in_namespaces())
    for number in ENDING_SIGNALS:
        signal.signal(number, _unwind)
    os.nice(NICENESS)
    # With autogroups, the niceness of a process counts only within its session.
    autogroup = Path("/proc/self/autogroup")
    if autogroup.exists():
        autogroup.write_text(str(NICENESS))
    os.umask(0o077)
    run(f"mount -t tmpfs -o mode=755 tmpfs {MEMORY}")
    subprocess.run(["cc", "-O1", "-pthread", "-o", SLOW_SYNC, Path(__file__).with_name("slow_sync.c")], check=True)


def in_processes(function, argument_lists, jobs):
    """Calls a function with each list of arguments, in `jobs` processes, and returns the results."""
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        results = pool.starmap_async(function, argument_lists, chunksize=1)
        # The end of the block would send SIGTERM, whose handler never runs in a worker that is just beginning to wait for a lock.
        pool.close()
        pool.join()
        return results.get()


def _run_in_namespaces():
    unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    child = subprocess.Popen([*unshare, sys.executable, "-u", *sys.argv], start_new_session=True)
    for number in ENDING_SIGNALS:
        signal.signal(number, lambda *_: os.killpg(child.pid, signal.SIGTERM))
    return child.wait()


def _unwind(*_):
    """Ends the process by an exception, because a frozen file system and a control group would outlast the namespaces."""
    for number in ENDING_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(1)
