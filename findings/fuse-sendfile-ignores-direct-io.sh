#!/usr/bin/env bash
# `sendfile` takes the bytes of a FUSE file from the kernel's cache, even if the file system has opened the file with `direct_io`.
#
# We expected that flag to send every read to the file system, as it does for `read` and `pread`. So a file system whose files change on
# other hosts must also drop the kernel's pages, or a web server sends old bytes. Here each read that reaches the file system gets the
# next digit. Seen on Linux 7.3 with mfusepy 3.3.0. It needs /dev/fuse and Debian's fuse3.
#
# Output seen:
#     pread 1 2
#     sendfile 3 3
#     pread 4 5
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'fusermount3 -uzq "$work/mount" || true; rm -rf "$work"' EXIT
mkdir "$work/mount"
python3 -m pip install --quiet --target "$work" mfusepy==3.3.0 2>/dev/null
PYTHONPATH=$work FUSE_LIBRARY_NAME=fuse3 python3 - "$work/mount" <<'END'
import itertools
import sys

import mfusepy


class Digits(mfusepy.Operations):
    use_ns = True
    digits = itertools.count(1)

    def init_with_config(self, connection, config):
        config.direct_io = 1

    def getattr(self, path, fh=None):
        return {"st_mode": 0o40755} if path == "/" else {"st_mode": 0o100644, "st_size": 1}

    def read(self, path, size, offset, fh):
        return b"%d" % next(self.digits)


mfusepy.FUSE(Digits(), sys.argv[1], nothreads=True)
END
python3 - "$work/mount/digit" <<'END' | tee "$work/seen"
import os
import socket
import sys

file = os.open(sys.argv[1], os.O_RDONLY)
sender, receiver = socket.socketpair()


def pread():
    return os.pread(file, 1, 0).decode()


def sendfile():
    os.sendfile(sender.fileno(), file, 0, 1)
    return receiver.recv(1).decode()


for call in [pread, sendfile, pread]:
    print(call.__name__, call(), call())
END
[ "$(cat "$work/seen")" = $'pread 1 2\nsendfile 3 3\npread 4 5' ]
