import Glibc

/// Returns the part after `prefix` of the names of this network namespace's abstract sockets. A connection has the name
/// of the socket that accepted it.
func abstractSocketNames(after prefix: String) -> Set<String> {
    // Few of the thousands of sockets match, so only those are converted to strings.
    let prefix = Array("@\(prefix)".utf8)
    var names: Set<String> = []
    for line in bytes(of: "/proc/net/unix").split(separator: UInt8(ascii: "\n")) {
        guard let space = line.lastIndex(of: UInt8(ascii: " ")) else { continue }
        let name = line[(space + 1)...]
        if name.starts(with: prefix) { names.insert(String(decoding: name.dropFirst(prefix.count), as: UTF8.self)) }
    }
    return names
}

private func bytes(of path: String) -> [UInt8] {
    let file = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return [] }
    defer { close(file) }
    var bytes: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 1 << 16)
    while case let count = read(file, &part, part.count), count > 0 { bytes += part.prefix(count) }
    return bytes
}
