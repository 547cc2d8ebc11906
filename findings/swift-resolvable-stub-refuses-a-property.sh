#!/usr/bin/env bash
# A `distributed var` of a `@Resolvable` protocol cannot be read on the stub's own type.
#
# `$Counting` conforms to `Counting`, so both spellings were expected to compile, as they do for a method. Seen with Swift 6.3.1 on
# Debian 12, x86-64: the read compiles on `any Counting`, and is refused on `$Counting`.
#
# Output seen:
#     error: function type mismatch
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >example.swift <<'END'
import Distributed

@Resolvable
protocol Counting: DistributedActor where ActorSystem == LocalTestingDistributedActorSystem {
    distributed var total: Int { get }
}

#if STUB
func read(_ counter: $Counting) async throws -> Int { try await counter.total }
#else
func read(_ counter: any Counting) async throws -> Int { try await counter.total }
#endif
END

swiftc -swift-version 6 -parse-as-library -c example.swift
if swiftc -swift-version 6 -parse-as-library -c example.swift -D STUB 2>errors; then exit 1; fi
grep -o -m 1 'error: function type mismatch' errors
