/// The address at which a node listens: a name or an address, and a port.
///
/// ```swift
/// let address = NodeAddress("10.0.0.7", port: 7400)
/// let same: NodeAddress = "10.0.0.7:7400"
/// let six: NodeAddress = "[fd00::7]:7400"
/// ```
@Wire
public struct NodeAddress: Sendable, Hashable, Codable {
    /// A name that the system can resolve, or an address of IPv4 or IPv6.
    public var host: String
    /// The port. In a listening address, 0 lets the system choose one.
    public var port: Int

    /// Creates an address from its parts.
    public init(_ host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Reads `host:port`, with brackets around an address of IPv6; nil if the text has another form.
    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
            (0...65_535).contains(port)
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard !host.isEmpty else { return nil }
        self.init(String(host), port: port)
    }

    /// True if the host has the length of a DNS name, and the port fits in 16 bits.
    var isValid: Bool { (1...255).contains(host.utf8.count) && (0...65_535).contains(port) }
}

extension NodeAddress: CustomStringConvertible {
    /// The address as `host:port`, in a form that can be parsed again.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension NodeAddress: ExpressibleByStringLiteral {
    /// Parses `host:port`; any other text is a programming error, and traps.
    public init(stringLiteral text: String) {
        guard let address = NodeAddress(text) else { preconditionFailure("\"\(text)\" must be host:port") }
        self = address
    }
}
