import Lockstep

/// The setting that lets a mirror in another region follow a cluster, as in `configuration.mirror = .noFence`.
public typealias Mirroring = NodeConfiguration.Mirroring

extension Mirroring {
    /// Creates the setting for a mirror with the given fence.
    public init(_ policy: Mirroring.Policy) { self.init(policy: policy, module: NodeModule(PrimaryServer())) }

    /// Returns the setting for a mirror that is fenced by `Mirroring.Policy.witness(_:)`.
    public static func witness(_ address: NodeAddress) -> Mirroring { Mirroring(.witness(address)) }

    /// The setting for a mirror that is fenced by `Mirroring.Policy.stopWithMirror`.
    public static let stopWithMirror = Mirroring(.stopWithMirror)

    /// The setting for a mirror with `Mirroring.Policy.noFence`.
    public static let noFence = Mirroring(.noFence)
}

private struct PrimaryServer: MirrorServer {
    func serve(_ node: MirroredNode) throws -> any MirrorService { try PrimaryService(node) }
}
