import LockstepFabric

/// Returns the part after `prefix` of the names of this network namespace's abstract sockets. A connection has the name
/// of the socket that accepted it.
package func abstractSocketNames(after prefix: String) -> Set<String> {
    // Few of the thousands of sockets match, so only those are converted to strings.
    let prefix = Array("@\(prefix)".utf8)
    var names: Set<String> = []
    for line in KernelFile.bytes("/proc/net/unix").split(separator: UInt8(ascii: "\n")) {
        guard let space = line.lastIndex(of: UInt8(ascii: " ")) else { continue }
        let name = line[(space + 1)...]
        if name.starts(with: prefix) { names.insert(String(decoding: name.dropFirst(prefix.count), as: UTF8.self)) }
    }
    return names
}
