/// The calls that a client makes to one group. The client is in the module above this one, and ``Group`` reaches it through this protocol.
///
/// Each `timeout` is in nanoseconds, and `Int64.max` stands for ``callTimeout``.
package protocol ClientCalling: AnyObject, Sendable {
    var group: GroupID { get }
    /// The client's actor system.
    var actorSystem: LockstepSystem { get }
    /// The scope in which results are decoded.
    var referenceScope: ReferenceScope { get }
    /// The name of the client.
    var clientName: String { get }
    /// The time limit of the client's calls.
    var callTimeout: Duration { get }
    /// The nanoseconds since the client sent the last message that the group has received.
    var silence: Int64 { get }
    /// The members of the cluster.
    var members: [ClusterView.Member] { get }
    /// True if a call opens another session after the present session has expired.
    var renews: Bool { get }

    /// Opens another session if the present session has expired and the channel ``renews``.
    nonisolated(nonsending) func renewExpiredSession(within timeout: Int64) async throws

    /// Lets the work of a holder end before another session opens.
    func register(_ holder: any Holder)

    /// Runs an update, and returns its encoded result.
    nonisolated(nonsending) func run(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8]

    /// Sends an update that others may follow before it is answered.
    nonisolated(nonsending) func begin(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> ClientUpdate

    /// Runs a query at any member, or a query or a direct method at the given member, and returns the encoded result.
    nonisolated(nonsending) func ask(
        _ member: ClusterView.Member?, _ method: UInt32, _ consistency: Consistency, within timeout: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8]

    /// Runs a watcher's query at any member, and returns the encoded result.
    nonisolated(nonsending) func ask(
        _ call: EncodedCall, _ mode: QueryMode, _ consistency: Consistency, within timeout: Int64
    ) async throws -> [UInt8]

    /// Runs a query at a member, as of a point in the group's history, and returns the encoded result.
    nonisolated(nonsending) func ask(
        _ method: UInt32, at point: PastPoint, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8]

    /// Runs a query or a direct method on every replica.
    nonisolated(nonsending) func askAll(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [MemberAnswer]

    /// Asks a member for the outcome of an update.
    func outcome(of call: CallID, within timeout: Int64) async throws -> CallID.Outcome

    /// Returns the feed of changes that the group publishes after `cursor`, or from now on if that is nil.
    func watch(after cursor: ChangeCursor?) -> ChangeFeed

    /// Returns a cursor after every update that has run on any member before this call.
    func presentCursor(within timeout: Int64) async throws -> ChangeCursor

    /// Ends the session in the client, and leaves it to the group to end the session there.
    func abandon()
}
