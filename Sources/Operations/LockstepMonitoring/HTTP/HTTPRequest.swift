import FoundationEssentials
import Lockstep
import NIOCore
import NIOHTTP1

/// A request at the monitoring port.
struct HTTPRequest: Sendable {
    let path: String
    /// True if the request came over the loopback network, and names a loopback host.
    let isLocal: Bool
    /// The password of Basic authentication (RFC 7617); empty if the request has none.
    var password: [UInt8] = []
}

extension HTTPRequest {
    init(_ head: HTTPRequestHead, from address: String) {
        // A proxy sends the whole URL, whose host then counts.
        let url = head.uri.hasPrefix("http://") ? head.uri.dropFirst("http://".count) : nil
        path = String((url?.drop { $0 != "/" } ?? head.uri[...]).prefix { $0 != "?" })
        // A page in a browser on this host could otherwise point its own name at the loopback network.
        let host = url?.prefix { $0 != "/" }.lowercased() ?? head.headers.first(name: "Host")?.lowercased()
        let name = host.map { (NodeAddress($0) ?? NodeAddress($0 + ":80"))?.host ?? "" } ?? "localhost"
        isLocal = Self.isLoopback(address) && Self.isLoopback(name)
        let words = head.headers.first(name: "Authorization")?.split(separator: " ") ?? []
        if words.count == 2, words[0].lowercased() == "basic", let pair = Data(base64Encoded: String(words[1])) {
            password = Array(pair.drop { $0 != UInt8(ascii: ":") }.dropFirst())
        }
    }

    private static func isLoopback(_ host: String) -> Bool {
        // The parser fails for a host name, which is no mistake.
        guard let address = try? SocketAddress(ipAddress: host, port: 0).ipAddress else { return host == "localhost" }
        return address == "::1" || address.hasPrefix("127.") || address.hasPrefix("::ffff:127.")
    }
}
