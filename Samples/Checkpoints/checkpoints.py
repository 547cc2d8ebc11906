#!/usr/bin/env python3
"""Replaces a checkpoint again and again, or loads it again and again and checks that it is one whole version."""

import argparse
import hashlib
import itertools
import os
import sys
import time
from pathlib import Path


def save(folder: Path, version: int, size: int) -> None:
    body = version.to_bytes(8) + os.urandom(size)
    (folder / "model.new").write_bytes(hashlib.sha256(body).digest() + body)
    (folder / "model.new").rename(folder / "model")


def load(folder: Path) -> int:
    """Returns the version of the checkpoint, or 0 before the first one."""
    try:
        content = (folder / "model").read_bytes()
    except FileNotFoundError:
        return 0
    if hashlib.sha256(content[32:]).digest() != content[:32]:
        sys.exit("The checkpoint is torn.")
    return int.from_bytes(content[32:40])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("role", choices=["save", "load"])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--bytes", type=int, default=8 << 20, help="the size of a checkpoint")
    options = parser.parse_args()
    last = load(options.folder)
    if options.role == "save":
        for version in itertools.count(last + 1):
            save(options.folder, version, options.bytes)
            print(f"Saved version {version}.", flush=True)
    while True:
        version = load(options.folder)
        if version < last:
            sys.exit(f"Version {version} has followed version {last}.")
        if version > last:
            print(f"Loaded version {version}, whole.", flush=True)
        last = version
        time.sleep(0.01)


if __name__ == "__main__":
    main()
