import Glibc

/// The system's resolver of host names. Its functions may block for as long as the DNS takes.
package enum HostName {
    /// Converts each address of a name, in the system's order of preference. Returns no address if the name is unknown.
    ///
    /// - Parameter convert: Returns nil to leave an address out. The pointers in its argument are valid during the call only.
    package static func resolve<Address>(
        _ name: String, port: Int? = nil, convert: (addrinfo) -> Address?
    ) -> [Address] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(name, port?.description, &hints, &list) == 0, let list else { return [] }
        defer { freeaddrinfo(list) }
        return sequence(first: list.pointee) { $0.ai_next?.pointee }.compactMap(convert)
    }

    /// Returns the IP addresses of a name or of an address, in their usual notation; none if the name is unknown.
    static func addresses(of name: String) -> [String] {
        resolve(name) { entry in
            var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            let code = getnameinfo(
                entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
            guard code == 0 else { return nil }
            return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        }
    }
}
