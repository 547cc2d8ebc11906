"""Finds the programs that tests run. LOCKSTEP_TEST_BINARIES names the folder of a build; the default is the release build."""

import os
import shutil
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BINARIES = Path(os.environ.get("LOCKSTEP_TEST_BINARIES") or ROOT / ".build-release/release").absolute()
LOCKSTEP = BINARIES / "lockstep"


def built(name):
    """Returns the path of a program of this repository, and fails if the program has not been built."""
    path = BINARIES / name
    assert path.exists(), f"{path} is missing. `scripts/check` builds the programs that each check needs."
    return path


def require(*tools):
    """Fails unless all of these programs are on the path."""
    missing = [tool for tool in tools if not shutil.which(tool)]
    assert not missing, f"These programs are missing: {', '.join(missing)}. `scripts/check` installs the programs that each check needs."
