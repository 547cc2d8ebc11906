#!/usr/bin/env bash
# Debian's RocksDB computes CRC32C without the processor's instruction, also on a processor that has it.
#
# The guess was that the library chooses the instruction at run time. A profile of large values then showed a loop over tables instead. Seen with
# librocksdb7.8 7.8.3-2 on x86-64: the library does not contain the instruction at all. Each value in a blob file passes that checksum
# when it is written, and again when it is read.
#
# Output seen:
#     crc32 instructions in librocksdb7.8 7.8.3-2: 0
#
# Ends with 0 as long as this is so. It needs Debian 12 on x86-64, and binutils.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download --quiet=2 librocksdb7.8=7.8.3-2 2>/dev/null
dpkg-deb --extract librocksdb7.8_*_amd64.deb package
objdump --disassemble --no-show-raw-insn "$(find package -name librocksdb.so.7.8.3)" >code
grep --quiet 'crc32c.*Extend' code
count=$(awk '$2 ~ /^crc32/' code | wc -l)
echo "crc32 instructions in librocksdb7.8 7.8.3-2: $count"
[ "$count" = 0 ]
