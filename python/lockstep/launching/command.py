"""The options of `lockstep run`, and its first process."""

from __future__ import annotations

import argparse
import contextlib
import math
import os
import select
import signal
import socket
import subprocess
import sys
import time
import uuid
from pathlib import Path

from .. import _forking as forking
from ..processes import _given_settings
from . import progress

# A rank that has trained for this many seconds gets all its restarts again.
_HEALTHY_SECONDS = 600
# The time that the ranks have to end after SIGTERM, as under torchrun.
_GRACE_SECONDS = 30
# The time that a rank has to end by itself, after the training has left it out.
_LEFT_OUT_SECONDS = 5
_USUAL_MASTER_PORT = 29500


def _options(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "lockstep run",
        description="Start the ranks of a PyTorch program on this host, and restart a dead rank alone.",
        epilog="For several hosts, also set LOCKSTEP_LISTEN, LOCKSTEP_SEEDS, LOCKSTEP_KEY_FILE and LOCKSTEP_SECURITY. The ranks of a "
        "host listen at the port of LOCKSTEP_LISTEN and at the following ports.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add(
        "-n",
        "--nproc-per-node",
        "--nproc_per_node",
        type=int,
        default=1,
        metavar="COUNT",
        help="the number of ranks on each host (default: 1)",
    )
    add(
        "--max-restarts",
        "--max_restarts",
        type=int,
        default=3,
        metavar="COUNT",
        help="the restarts of a rank that keeps dying within 10 minutes (default: 3)",
    )
    add("--nnodes", type=int, default=1, metavar="COUNT", help="the number of hosts (default: 1)")
    add("--node-rank", "--node_rank", type=int, default=0, metavar="NUMBER", help="the number of this host, from 0")
    add("--master-addr", "--master_addr", default="127.0.0.1", metavar="HOST", help="the address of host 0, which has PyTorch's store")
    add(
        "--master-port",
        "--master_port",
        type=int,
        metavar="PORT",
        help="the port of that store (default: a free port, or 29500 for several hosts)",
    )
    add("file", help="the Python file")
    add("arguments", nargs=argparse.REMAINDER, help="the arguments of the program")
    options = parser.parse_args(arguments)
    if options.nproc_per_node < 1 or options.max_restarts < 0 or not 0 <= options.node_rank < options.nnodes:
        parser.error("--nproc-per-node must be positive, --max-restarts must not be negative, and --node-rank must be below --nnodes.")
    if options.nnodes > 1 and not {"LOCKSTEP_LISTEN", "LOCKSTEP_SEEDS"} <= _given_settings().keys():
        parser.error("The ranks of several hosts have to find each other. Set LOCKSTEP_LISTEN and LOCKSTEP_SEEDS.")
    if not Path(options.file).is_file():
        parser.error(f'"{options.file}" is not a file. Name the Python file of the program.')
    return options


def _environment(options: argparse.Namespace, local_rank: int, port: int, run: str) -> dict[str, str]:
    """Returns the variables that torchrun would set, and the addresses of one rank."""
    variables = {
        "RANK": options.node_rank * options.nproc_per_node + local_rank,
        "WORLD_SIZE": options.nnodes * options.nproc_per_node,
        "LOCAL_RANK": local_rank,
        "LOCAL_WORLD_SIZE": options.nproc_per_node,
        "GROUP_RANK": options.node_rank,
        "MASTER_ADDR": options.master_addr,
        "MASTER_PORT": port,
        "TORCHELASTIC_RUN_ID": run,
        "TORCHELASTIC_USE_AGENT_STORE": True,
    }
    for name in ("LOCKSTEP_LISTEN", "LOCKSTEP_MONITORING"):
        host, _, first = _given_settings().get(name, "").rpartition(":")
        if first.isdigit() and int(first):
            variables[name] = f"{host}:{int(first) + local_rank}"
    return {"OMP_NUM_THREADS": "1", **os.environ, **{name: str(value) for name, value in variables.items()}}


class _Rank:
    """A rank, and its fork server."""

    def __init__(self, program: list[str], environment: dict[str, str]) -> None:
        self.number = environment["RANK"]
        self.phase = progress.STARTING
        self.last_code = 0
        self.recent_restarts = 0
        self.started_at = time.monotonic()
        self.left_out_at = math.inf
        self.goal = 0
        self.phase_began_at = self.started_at
        # The other ranks that this rank has reported as left out.
        self.missing: set[str] = set()
        self._restarts = 0
        self._program = program
        self._environment = environment
        self._start_server()

    def _start_server(self) -> None:
        self.connection, other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with other_end:
            self.server = subprocess.Popen(
                [sys.executable, "-u", "-P", "-m", "lockstep.launching.fork_server", str(other_end.fileno()), *self._program],
                env=self._environment | {"TORCHELASTIC_RESTART_COUNT": str(self._restarts)},
                pass_fds=[other_end.fileno()],
                start_new_session=True,
            )

    def restart(self) -> None:
        self.phase = progress.STARTING
        self.started_at = time.monotonic()
        self.recent_restarts += 1
        self._restarts += 1
        if self.server.poll() is None:
            # The next `poll` notices a fork server that has just died.
            with contextlib.suppress(OSError):
                self.connection.send(str(self._restarts).encode())
        else:
            self.kill()
            self._start_server()

    def poll(self) -> int | None:
        """Takes the rank's messages, and returns its exit code if it has ended."""
        code = self.server.poll()
        with contextlib.suppress(BlockingIOError, ConnectionError):
            while message := self.connection.recv(64, socket.MSG_DONTWAIT).decode():
                if message.startswith(progress.LEFT_OUT):
                    self.missing.add(message.removeprefix(progress.LEFT_OUT))
                elif message.removeprefix("-").isdigit():
                    return int(message)
                elif self.phase not in (progress.REFUSED, progress.STRANDED):
                    if message.startswith(progress.GOAL):
                        self.goal = int(message.removeprefix(progress.GOAL))
                        message = progress.TRAINING
                    self.phase = message
                    self.phase_began_at = time.monotonic()
                    self.left_out_at = math.inf
        return code

    def kill(self) -> None:
        if self.connection.fileno() >= 0:
            forking.end_group(self.server.pid)
            self.server.wait()
            self.connection.close()


class _Supervisor:
    def __init__(self, ranks: list[_Rank], options: argparse.Namespace) -> None:
        self.running = list(ranks)
        self._options = options
        self._has_trained = False
        self._ranks = ranks
        # The greatest goal that a rank has reached before it has ended without an error.
        self._reached_goal = -1
        # The last time at which a rank has left the training before its goal, and True if that rank has ended without an error.
        self._last_stop = (-math.inf, False)
        self._has_failed = False

    @property
    def _has_succeeded(self) -> bool:
        return self._reached_goal >= max(rank.goal for rank in self._ranks) or self._last_stop[1]

    def ended_ranks(self) -> list[tuple[_Rank, int]]:
        select.select([rank.connection for rank in self.running], [], [], 0.1)
        # A rank that begins to train within this look has returned after any report that it is missing.
        training = {rank.number: rank for rank in self.running if rank.phase == progress.TRAINING}
        codes = [(rank, rank.poll()) for rank in self.running]
        for rank in self.running:
            for number in rank.missing & training.keys():
                training[number].left_out_at = time.monotonic()
            rank.missing.clear()
        self._has_trained |= any(rank.phase != progress.STARTING for rank in self.running)
        return [(rank, code) for rank, code in codes if code is not None]

    def step(self) -> int | None:
        """Handles the ranks that have ended, and returns the command's exit code if the job is over."""
        for rank, code in self.ended_ranks():
            self.running.remove(rank)
            if code == 0 and (rank.phase == progress.FINISHED or not self._has_trained):
                self._reached_goal = max(self._reached_goal, rank.goal)
            elif rank.phase in (progress.TRAINING, progress.LEFT):
                left_at = rank.phase_began_at if rank.phase == progress.LEFT else time.monotonic()
                self._last_stop = max(self._last_stop, (left_at, code == 0))
            if code and not self._has_trained:
                forking.say(f"Rank {rank.number} {forking.describe(code)} outside an elastic training, so the job ends.")
                return 1
            if code:
                self._handle_death(rank, code)
        self._kill_hung_ranks()
        # These ranks would wait for a training that no rank has any more.
        are_all_waiting = all(rank.phase == progress.STARTING and rank.last_code for rank in self.running)
        if not self.running or (are_all_waiting and (self._has_succeeded or self._options.nnodes == 1)):
            if not self._has_succeeded:
                forking.say("No rank of this host has finished the training. Run the command again, and resume from a checkpoint.")
            return int(self._has_failed or not self._has_succeeded or any(rank.last_code > 0 for rank in self.running))
        return None

    def _kill_hung_ranks(self) -> None:
        now = time.monotonic()
        for rank in self.running:
            if rank.phase == progress.TRAINING and now > rank.left_out_at + _LEFT_OUT_SECONDS:
                forking.say(f"Rank {rank.number} hangs, and the other ranks have gone on without it.")
                rank.left_out_at = math.inf
                rank.server.kill()
                rank.server.wait()

    def _handle_death(self, rank: _Rank, code: int) -> None:
        if time.monotonic() > rank.started_at + _HEALTHY_SECONDS:
            rank.recent_restarts = 0
        text = f"Rank {rank.number} {forking.describe(code)}"
        if rank.phase == progress.REFUSED:
            forking.say(f"{text}, because it differs from the other ranks. They go on without it.")
        elif rank.phase == progress.STRANDED:
            forking.say(f"{text}, because no rank has the state any more.")
        elif rank.recent_restarts >= self._options.max_restarts:
            forking.say(f"{text}, and has had its {rank.recent_restarts} restarts. The other ranks go on without it.")
            self._has_failed |= rank.phase in (progress.FINISHED, progress.LEFT)
        else:
            forking.say(f"{text}, and starts again.")
            # After its loop a rank may have been saving the result, which no other rank does in its place.
            if rank.phase != progress.STARTING or not rank.last_code:
                rank.last_code = 1 if rank.phase in (progress.FINISHED, progress.LEFT) else code
            rank.restart()
            self.running.append(rank)

    def pass_on(self, number: int, _: object = None) -> None:
        for rank in self.running:
            rank.server.send_signal(number)

    def stop(self, signals: list[int]) -> None:
        """Passes the first signal on to the ranks, and waits for their end or for a second signal."""
        self.pass_on(signals[0])
        deadline = time.monotonic() + _GRACE_SECONDS
        while self.running and len(signals) < 2 and time.monotonic() < deadline:
            for rank, _ in self.ended_ranks():
                self.running.remove(rank)


def _serve_store(listener: socket.socket) -> object:
    """Returns PyTorch's store. In rank 0 it would die with that rank."""
    from torch._C._distributed_c10d import TCPStore

    host, port = listener.getsockname()[:2]
    return TCPStore(host, port, is_master=True, wait_for_workers=False, master_listen_fd=listener.detach())


def run(arguments: list[str]) -> int:
    """Runs the command, and returns its exit code."""
    options = _options(arguments)
    is_alone = options.nnodes == 1
    port = options.master_port or (0 if is_alone else _USUAL_MASTER_PORT)
    try:
        listener = socket.create_server((options.master_addr, port)) if options.node_rank == 0 else None
    except (OSError, OverflowError) as error:
        forking.say(f"Error: Cannot listen at {options.master_addr}:{port}: {error}. Choose another --master-addr or --master-port.")
        return os.EX_CONFIG
    port = listener.getsockname()[1] if listener else port
    name = uuid.uuid4().hex if is_alone else "hosts"
    signals: list[int] = []
    for number in progress.ENDING_SIGNALS:
        # `nohup` has asked for a command that outlives its terminal.
        if (number, signal.getsignal(number)) != (signal.SIGHUP, signal.SIG_IGN):
            signal.signal(number, lambda number, _: signals.append(number))
    ranks = [_Rank([options.file, *options.arguments], _environment(options, each, port, name)) for each in range(options.nproc_per_node)]
    try:
        _store = listener and _serve_store(listener)
        supervisor = _Supervisor(ranks, options)
        for number in progress.USER_SIGNALS:
            signal.signal(number, supervisor.pass_on)
        while not signals:
            if (code := supervisor.step()) is not None:
                return code
        supervisor.stop(signals)
        return 128 + signals[0]
    finally:
        for rank in ranks:
            rank.kill()
