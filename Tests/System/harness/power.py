"""Cuts the power of an ext4 file system."""

import fcntl
import os
import random
import struct
import time

from .waiting import until

# The request and the flag with which ext4 forgets all that was not synced.
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
# RocksDB makes its checkpoint in a folder "….tmp". The links come next, and then the manifest.
POWER_CUT_AIMS = [None, ".tmp", None, "database-"]


def forget_unsynced(directory, aim):
    """Lets the file system of a directory forget all that was not synced, at once or when a new name with the part `aim` has appeared."""
    known = set(os.listdir(directory))
    until(lambda: not aim or any(aim in name for name in set(os.listdir(directory)) - known), interval=0.0002)
    time.sleep(random.choice([0, 0.001, 0.003]))
    folder = os.open(directory, os.O_RDONLY)
    fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
    os.close(folder)
