import Glibc

/// The labels that describe a node and its location, for use by placements.
///
/// ```swift
/// configuration.labels = ["zone": "eu-1", "rack": "r7", "disk": "ssd"]
/// ```
///
/// Ready-made placements look at `zone`, `rack` and `host`, and keep the replicas of a group apart by them. Without a `host`
/// a node takes the name of its machine.
@Wire
public struct NodeLabels: Sendable, Hashable, Codable, ExpressibleByDictionaryLiteral, CustomStringConvertible {
    /// The value of each label, by its name.
    public private(set) var values: [String: String]

    /// The maximum total size of a node's labels, in bytes.
    public static let bytesMax = 256
    /// The largest number of labels that a node may have.
    public static let countMax = 16

    /// Creates labels from values by name.
    public init(_ values: [String: String] = [:]) { self.values = values }

    /// Creates labels from a literal; if a name repeats, its last value counts.
    public init(dictionaryLiteral elements: (String, String)...) {
        values = Dictionary(elements) { _, last in last }
    }

    /// The label with a name, nil if there is none.
    public subscript(name: String) -> String? {
        get { values[name] }
        set { values[name] = newValue }
    }

    /// The area in which the power and the network fail together.
    public var zone: String? { self["zone"] }
    /// A part of a zone that fails as one.
    public var rack: String? { self["rack"] }
    /// The machine.
    public var host: String? { self["host"] }

    /// The labels of failure domains, from the widest to the narrowest.
    static let levels = ["zone", "rack", "host"]

    /// For logs: `disk=ssd, zone=eu-1`.
    public var description: String {
        sorted.map { "\($0.key)=\($0.value)" }.joined(separator: ", ")
    }

    var sorted: [(key: String, value: String)] { values.sorted { $0.key < $1.key } }

    var byteCount: Int { values.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count } }

    /// These labels, with the machine's name as `host` if none was given.
    package var located: NodeLabels {
        var labels = self
        if labels.host == nil { labels["host"] = Self.machineName }
        return labels
    }

    package var isValid: Bool { values.count <= Self.countMax && byteCount <= Self.bytesMax && values[""] == nil }

    func check() throws(LockstepError) {
        guard values.count <= Self.countMax, byteCount <= Self.bytesMax else {
            throw LockstepError(
                .invalidConfiguration,
                """
                `labels` has \(values.count) labels of \(byteCount) bytes; the limits are \(Self.countMax) labels and \
                \(Self.bytesMax) bytes, counting names, values and the label "host". Remove or shorten labels.
                """
            )
        }
    }

    private static let machineName: String = {
        var bytes = [UInt8](repeating: 0, count: 65)
        let result = bytes.withUnsafeMutableBytes { buffer in
            buffer.withMemoryRebound(to: CChar.self) { gethostname($0.baseAddress!, $0.count - 1) }
        }
        return result == 0 ? String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self) : "unnamed"
    }()
}
