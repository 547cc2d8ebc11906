"""Runs a program as one rank, and again whenever `lockstep run` asks for that. The arguments are a descriptor and the program's own."""

from __future__ import annotations

import ast
import itertools
import os
import random
import signal
import socket
import sys
import types
from pathlib import Path

from .. import _forking as forking
from . import progress


def _is_import(statement: ast.stmt) -> bool:
    is_docstring = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return is_docstring or isinstance(statement, ast.Import | ast.ImportFrom)


def _fork_ranks(connection: socket.socket) -> None:
    """Returns in each rank."""
    # Python seeds its generator anew in a fork, which would undo the seed of an imported module.
    generator = random.getstate()
    handlers = {number: signal.getsignal(number) for number in progress.ENDING_SIGNALS + progress.USER_SIGNALS}
    sys.stdout.flush()
    while rank := os.fork():
        for number in handlers:
            signal.signal(number, lambda received, _: os.kill(rank, received))
        status = os.waitpid(rank, 0)[1]
        for number in handlers:
            signal.signal(number, signal.SIG_DFL)
        forking.end_group(rank)
        progress.report(os.waitstatus_to_exitcode(status))
        if not (restarts := connection.recv(64)):
            os._exit(0)
        os.environ["TORCHELASTIC_RESTART_COUNT"] = restarts.decode()
    os.setpgid(0, 0)
    forking.end_with_parent()
    forking.reopen_files()
    for number, handler in handlers.items():
        signal.signal(number, handler)
    random.setstate(generator)


def main() -> None:
    forking.end_with_parent()
    progress.connection = socket.socket(fileno=int(sys.argv[1]))
    progress.connection.set_inheritable(False)
    del sys.argv[:2]
    path = Path(sys.argv[0]).absolute()
    sys.path.insert(0, str(path.resolve().parent))
    program = ast.parse(path.read_bytes(), path)
    module = types.ModuleType("__main__")
    module.__file__ = str(path)
    sys.modules["__main__"] = module

    known = forking.descriptors()
    imports = ast.Module(list(itertools.takewhile(_is_import, program.body)), [])
    exec(compile(imports, path, "exec", dont_inherit=True), vars(module))
    if obstacle := forking.obstacle(known):
        forking.say(f'Importing the modules of "{path.name}" {obstacle}, so rank {os.environ["RANK"]} will import them again to restart.')
    else:
        _fork_ranks(progress.connection)
    forking.set_name(f"rank:{os.environ['RANK']}")
    exec(compile(program, path, "exec", dont_inherit=True), vars(module))


if __name__ == "__main__":
    main()
