import LockstepFabric
import LockstepProtocol

/// The memory, pollers and queues that one incarnation of a node brings into its cluster.
struct NodeResources: Sendable {
    let region: SharedMemoryRegion
    /// The place of the membership's row in every region.
    let layout: MembershipLayout
    let pollers: Pollers
    let catalogueQueue: SendQueue
    let calls: MemberCalls
    /// Lets the kernel tell peers when the calling thread ends. Tests let it fail.
    var holdLife: @Sendable (SharedMemoryRegion) throws -> LifeHold = { try LifeHold($0) }

    init(_ configuration: NodeConfiguration, log: NodeLog? = nil, retained: RetainedState = RetainedState()) throws {
        let homes = try configuration.pollers.homes(near: configuration.deviceNUMANode)
        let words: BulkLayout
        do {
            try NodeFabric.checkKernel()
            region = try SharedMemoryRegion(
                name: "lockstep-\(configuration.cluster)-\(configuration.name)", size: configuration.regionBytes,
                pollers: homes.count,
                homes: Dictionary(uniqueKeysWithValues: zip(0..., homes)).compactMapValues(\.numaNode)
            )
            // The catalogue's part comes first in every region, so that all members know where it is.
            let place = try GroupPlace.allocate(in: region, ringSize: CatalogueGroup.ringSize)
            precondition(place == .catalogue, "the first allocations of every region must be the catalogue's")
            layout = Self.layout(at: try region.allocate(Self.layout(at: 0).size))
            words = BulkLayout(start: try region.allocate(BulkLayout(start: 0).size))
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
        // The pools of all members of a host count as resident memory of each reader.
        let poolBytes = min(
            configuration.bufferPoolBytes, (configuration.memoryLimitBytes ?? ResidentMemory.limitBytes() ?? .max) / 8)
        pollers = Pollers(
            region, homes: homes, log: log, bulk: BulkStore(region, words, poolBytes: poolBytes),
            waitLimits: ViewWaitLimits(callTimeout: configuration.callTimeout), lagLimits: configuration.lagLimits,
            retained: retained, spinTime: configuration.spinTime)
        catalogueQueue = SendQueue(
            group: CatalogueGroup.group, groupIndex: CatalogueGroup.index, ringSize: CatalogueGroup.ringSize,
            poller: pollers.first, region: region)
        calls = MemberCalls(pollers: pollers)
    }

    /// Returns the layout of a membership row whose wedge report has room for all groups and the catalogue.
    static func layout(at start: Int) -> MembershipLayout {
        MembershipLayout(start: start, groupsMax: CatalogueState.groupsMax + 1)
    }
}
