#!/usr/bin/env bash
# A file of an overlay on tmpfs accepts O_DIRECT from `fcntl`, and then answers EINVAL even to a seek and a sync.
#
# We expected what plain tmpfs does, which refuses the flag itself. Then we expected that only reads and writes fail, and a node left its cluster
# at a sync. Seen with Debian 12's Linux 6.1, which the rig boots; the root of its guest is such an overlay. Clear the flag after the first EINVAL.
#
# Output seen:
#     tmpfs: flag EINVAL, seek ok, sync ok
#     overlay: flag ok, seek EINVAL, sync EINVAL
#
# Ends with 0 as long as this is so.
set -euo pipefail
program='
import errno, fcntl, os

def outcome(call):
    try:
        call()
    except OSError as error:
        return errno.errorcode[error.errno]
    return "ok"

for name, folder in [("tmpfs", "/dev/shm"), ("overlay", "/tmp")]:
    file = os.open(f"{folder}/direct", os.O_RDWR | os.O_CREAT)
    flag = outcome(lambda: fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT))
    seek = outcome(lambda: os.lseek(file, 0, os.SEEK_END))
    print(f"{name}: flag {flag}, seek {seek}, sync {outcome(lambda: os.fdatasync(file))}")
'
seen=$("$(dirname "$0")/../scripts/lib/rig" --cores 1 --nodes 1 --hosts 1 -- python3 -c "$program")
echo "$seen"
[ "$seen" = $'tmpfs: flag EINVAL, seek ok, sync ok\noverlay: flag ok, seek EINVAL, sync EINVAL' ]
