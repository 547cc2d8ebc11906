"""Loads the C library with a Swift runtime that works in this process.

A fork inherits the runtime of its parent without the threads, and with any lock that those threads have held. That runtime cannot be
unloaded. So a fork loads copies of the library and of the runtime. The copies refer to each other by new names, because the dynamic
loader would otherwise link them to the inherited files.
"""

from __future__ import annotations

import ctypes
import os
import re
from pathlib import Path

from . import errors
from ._forking import shared_file

# The files of the Swift runtime, in the process's list of mappings. A wheel adds a hash to their names.
_RUNTIME_FILE = re.compile(r"/.*/lib(?:swift|dispatch|BlocksRuntime|_?Foundation)[^/]*\.so[^/ ]*$", re.MULTILINE)

# The number of times that this process and its ancestors have loaded the library.
_load_count = 0


def load(library: Path) -> ctypes.CDLL:
    """Returns the library, or a copy of it if an ancestor of this process has loaded it."""
    global _load_count
    try:
        loaded = _load_copies(library, _load_count) if _load_count else ctypes.CDLL(str(library))
    except OSError as error:
        if _load_count:
            raise errors.Forked("forked", f"This fork cannot load its copy of Lockstep: {error}. Let only the forks connect.") from None
        raise errors.LockstepError("unsupportedHost", f"{error}. Install the wheel that `scripts/build --wheel` builds.") from None
    _load_count += 1
    return loaded


def _load_copies(library: Path, generation: int) -> ctypes.CDLL:
    runtime = {Path(each) for each in _RUNTIME_FILE.findall(Path("/proc/self/maps").read_text()) if not each.startswith("/memfd:")}
    names = re.compile(b"lib(%s)\0" % b"|".join(re.escape(each.name.removeprefix("lib").encode()) for each in runtime))
    loaded: dict[str, ctypes.CDLL] = {}

    def load_copy(file: Path) -> ctypes.CDLL:
        if file.name not in loaded:
            contents = file.read_bytes()
            # The loader finds a file that it has loaded by the name inside that file, so the dependencies come first.
            for dependency in runtime:
                if dependency != file and os.fsencode(dependency.name) + b"\0" in contents:
                    load_copy(dependency)
            # The descriptor stays open, because the loader would take a second file with the same path for the first.
            descriptor = shared_file(file.name)
            with open(descriptor, "wb", closefd=False) as copy:
                copy.write(names.sub(lambda found: b"%03d%s\0" % (generation, found[1]), contents))
            loaded[file.name] = ctypes.CDLL(f"/proc/self/fd/{descriptor}")
        return loaded[file.name]

    return load_copy(library)
