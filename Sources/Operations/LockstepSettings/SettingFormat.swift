import Lockstep
import LockstepMirror

/// The way in which a setting's value is written.
package struct SettingFormat<Value: Sendable>: Sendable {
    /// The end of the sentence "It must be …".
    package let form: String
    /// Returns nil for a text of another form.
    package let parse: @Sendable (String) -> Value?

    func map<Other>(_ transform: @escaping @Sendable (Value) -> Other) -> SettingFormat<Other> {
        SettingFormat<Other>(form: form) { parse($0).map(transform) }
    }

    /// The format of an optional property with these values.
    var optional: SettingFormat<Value?> { map { $0 } }

    static func choice(_ values: [String: Value]) -> Self {
        Self(form: "one of " + values.keys.sorted().map { "`\($0)`" }.joined(separator: ", ")) { values[$0] }
    }
}

/// The formats of all settings.
package enum Formats {
    static let name = SettingFormat<String>(form: "1 to 64 of `A-Z a-z 0-9 . _ -`") {
        NodeConfiguration.isName($0) ? $0 : nil
    }
    static let path = SettingFormat<String>(form: "a path") { $0 }
    static let password = SettingFormat<String>(form: "a long random text") { $0 }
    static let count = SettingFormat<Int>(form: "a whole number") { Int($0) }
    static let hexadecimal = SettingFormat<Int>(form: "`0x` and hexadecimal digits") { text in
        text.after("0x").flatMap { Int($0, radix: 16) }
    }
    package static let size = SettingFormat<Int>(form: "a whole number of bytes, `KiB`, `MiB` or `GiB`") {
        quantity($0, units: ["": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30])
    }
    package static let duration = SettingFormat<Duration>(form: "a whole number with `ms`, `s`, `m` or `h`") {
        quantity($0, units: ["ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000]).map { .milliseconds($0) }
    }
    static let key = SettingFormat<ClusterKey>(form: "16 to 1024 bytes of random text") {
        ClusterKey.sizes.contains($0.utf8.count) ? .secret(Array($0.utf8)) : nil
    }
    package static let address = SettingFormat<NodeAddress>(form: "`HOST:PORT`") { NodeAddress($0) }
    package static let seeds = SettingFormat<[NodeAddress]>(form: "`HOST:PORT,…` with ports from 1 to 65535") {
        list($0) { NodeAddress($0).flatMap { $0.port == 0 ? nil : $0 } }
    }

    static let labels = SettingFormat<NodeLabels>(
        form: "`NAME=VALUE,…`, at most \(NodeLabels.countMax) of \(NodeLabels.bytesMax) bytes together, `host` included"
    ) { text in
        guard let pairs = list(text, \.assignment), pairs.allSatisfy({ NodeConfiguration.isName($0.name) }) else {
            return nil
        }
        let labels = NodeLabels(Dictionary(pairs) { _, last in last })
        return labels.located.isValid ? labels : nil
    }

    static let pollers = SettingFormat<NodeConfiguration.PollerPlan>(form: "`automatic`, a count, or `numa:NODE,…`") {
        text in
        if let nodes = text.after("numa:") {
            return list(nodes) { Int($0) }.map(NodeConfiguration.PollerPlan.numaNodes)
        }
        return text == "automatic" ? .automatic : Int(text).map(NodeConfiguration.PollerPlan.count)
    }

    static let fabric = SettingFormat<FabricChoice>(form: "`auto`, `sharedMemory`, `tcp` or `verbs[:DEVICE[:PORT]]`") {
        text in
        guard let parts = text.after("verbs:")?.split(separator: ":", maxSplits: 1), let device = parts.first else {
            return ["auto": .auto(), "sharedMemory": .sharedMemory, "tcp": .tcp(), "verbs": .verbs()][text]
        }
        if parts.count == 1 { return .verbs(device: String(device)) }
        return UInt8(parts[1]).map { .verbs(device: String(device), port: Int($0)) }
    }

    static let security = SettingFormat<FabricChoice.Security>(form: "`tls[:FOLDER]` or `plaintext`") { text in
        if let folder = text.after("tls:") { return .tls(.folder(folder)) }
        return ["tls": .tls(), "plaintext": .plaintext][text]
    }

    static let mirror = SettingFormat<Mirroring>(form: "`witness:HOST:PORT`, `stop-with-mirror` or `no-fence`") {
        text in
        text.after("witness:").flatMap(NodeAddress.init).map(Mirroring.witness)
            ?? [.stopWithMirror, .noFence].first { $0.policy.description == text }
    }

    private static func quantity(_ text: String, units: [String: Int]) -> Int? {
        let digits = text.prefix(while: \.isNumber)
        guard let number = Int(digits), let unit = units[text[digits.endIndex...].trimmed], number <= .max / unit else {
            return nil
        }
        return number * unit
    }

    private static func list<Item>(_ text: String, _ parse: (String) -> Item?) -> [Item]? {
        let parts = text.split(separator: ",")
        let items = parts.compactMap { parse($0.trimmed) }
        return items.count == parts.count ? items : nil
    }
}
