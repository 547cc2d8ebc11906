#!/usr/bin/env bash
# A closure in a `Synchronization.Mutex` grows by two wrappers each time that the mutex is locked.
#
# A lock that only reads was expected to leave the value as it is. Seen with Swift 6.3.1 on Debian 12, x86-64: `withLock` converts the
# closure between two calling conventions on the way in and on the way out, and stores the result. Each conversion is an object on the
# heap, and a frame on the stack when the closure is called. That also happens inside a tuple, but not inside a struct.
#
# Output seen, as the frames that 100 locks have added:
#     -Onone: bare 200, tuple 200, struct 0
#     -O: bare 200, tuple 200, struct 0
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
swift --version 2>/dev/null | head -n 1

echo '#include <execinfo.h>' >frames.h
cat >main.swift <<'END'
import Synchronization

typealias Callback = @Sendable (Int) -> Int
struct Wrapped { var callback: Callback }

/// The number of frames on the stack.
@inline(never) func depth(_: Int) -> Int {
    withUnsafeTemporaryAllocation(of: UnsafeMutableRawPointer?.self, capacity: 1000) { Int(backtrace($0.baseAddress!, 1000)) }
}

final class Holder: Sendable {
    let bare = Mutex<Callback>(depth)
    let tuple = Mutex<(count: Int, callback: Callback)>((0, depth))
    let wrapped = Mutex(Wrapped(callback: depth))

    @inline(never) func depths() -> [Int] {
        [bare.withLock { $0 }, tuple.withLock { $0.callback }, wrapped.withLock { $0.callback }].map { $0(0) }
    }
}

let holder = Holder()
let first = holder.depths()
for _ in 1..<100 { _ = holder.depths() }
let added = zip(holder.depths(), first).map(-)
print("bare \(added[0]), tuple \(added[1]), struct \(added[2])")
END

for level in -Onone -O; do
    swiftc "$level" -swift-version 6 -import-objc-header frames.h main.swift -o example
    seen=$(./example)
    echo "$level: $seen"
    [ "$seen" = "bare 200, tuple 200, struct 0" ]
done
