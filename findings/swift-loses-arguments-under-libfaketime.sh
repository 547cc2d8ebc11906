#!/usr/bin/env bash
# A Swift program has no arguments if libfaketime is preloaded.
#
# The guess was that a node with a wrong clock gets its arguments, as a C program does. Seen with Swift 6.3.1 and libfaketime 0.9.10:
# `CommandLine.arguments` is empty, so a server prints its help and ends with 0. The arguments are there if FAKETIME_SHARED, which the
# library otherwise adds to the environment, is set already.
#
# Output seen:
#     preloaded: 0 arguments
#     with FAKETIME_SHARED: 3 arguments
#
# Ends with 0 as long as this is so. It needs Swift and Debian 12.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
swiftc --version
apt-get download --quiet=2 libfaketime=0.9.10-2.1
dpkg --extract libfaketime*.deb .
printf 'import Dispatch\nprint(CommandLine.arguments.count)\n' >main.swift
swiftc main.swift -o count
count() { env LD_PRELOAD="$(find "$work" -name libfaketimeMT.so.1)" FAKETIME=+20 "$@" ./count one two; }
plain=$(count)
shared=$(count FAKETIME_SHARED="/none /none")
echo "preloaded: $plain arguments"
echo "with FAKETIME_SHARED: $shared arguments"
[ "$plain" = 0 ] && [ "$shared" = 3 ]
