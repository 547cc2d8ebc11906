import Glibc
import NIOCore
import Synchronization

/// The descriptors that the incoming connections of all ports may take. The rest of the process's limit stays for its files.
///
/// A connection is a **stranger** until it has proved a secret. When the budget is used up, the port with the most strangers closes its
/// oldest stranger. So a flood keeps nobody out who proves a secret promptly.
@_spi(Services)
public final class ConnectionBudget: Sendable {
    /// The budget of this process.
    public static let shared = ConnectionBudget()

    /// The most descriptors that are kept for files. Below twice this number, half of the limit is kept.
    private static let reserveMax = 2048
    /// The descriptors of strangers. The least number lets members and health checks in beside a full set of clients, and the greatest
    /// number bounds the memory of strangers.
    private static let strangerRange = 96...2048

    private enum Standing: Hashable {
        case stranger, known
        case closing(port: Int)
    }

    private struct Entry {
        let channel: any Channel
        let port: Int
        let descriptors: Int
        var standing = Standing.stranger
    }

    private struct State {
        var entries: [ObjectIdentifier: Entry] = [:]
        /// The strangers of each port, oldest first.
        var strangers: [Int: [ObjectIdentifier]] = [:]
        var descriptors: [Standing: Int] = [:]

        subscript(standing: Standing) -> Int { descriptors[standing] ?? 0 }

        mutating func insert(_ entry: Entry) {
            entries[ObjectIdentifier(entry.channel)] = entry
            descriptors[entry.standing, default: 0] += entry.descriptors
            if entry.standing == .stranger {
                strangers[entry.port, default: []].append(ObjectIdentifier(entry.channel))
            }
        }

        @discardableResult
        mutating func remove(_ id: ObjectIdentifier) -> Entry? {
            guard let entry = entries.removeValue(forKey: id) else { return nil }
            descriptors[entry.standing, default: 0] -= entry.descriptors
            if entry.standing == .stranger { strangers[entry.port]?.removeAll { $0 == id } }
            if strangers[entry.port]?.isEmpty == true { strangers[entry.port] = nil }
            return entry
        }

        mutating func move(_ id: ObjectIdentifier, to standing: Standing) {
            guard var entry = remove(id) else { return }
            entry.standing = standing
            insert(entry)
        }
    }

    private let state = Mutex(State())

    /// The number of descriptors for connections.
    public var size: Int {
        let limit = Int(getdtablesize())
        return limit - min(limit / 2, Self.reserveMax)
    }

    /// Counts a new connection as a stranger until it closes, and closes other strangers to make room.
    ///
    /// - Throws: An error that ends the connection, if many earlier strangers of its port have yet to be closed by their threads.
    public func admit(_ channel: any Channel, descriptors: Int = 1) throws {
        let size = size
        let entry = Entry(channel: channel, port: channel.localAddress?.port ?? 0, descriptors: descriptors)
        let evicted = try state.withLock { state in
            guard state[.closing(port: entry.port)] < Self.strangerRange.lowerBound else {
                throw ChannelError.ioOnClosedChannel
            }
            state.insert(entry)
            let allowance = min(max(size - state[.known], Self.strangerRange.lowerBound), Self.strangerRange.upperBound)
            var evicted: [any Channel] = []
            while state[.stranger] > allowance,
                let (port, queue) = state.strangers.max(by: { $0.value.count < $1.value.count }),
                let oldest = queue.first
            {
                state.move(oldest, to: .closing(port: port))
                if let entry = state.entries[oldest] { evicted.append(entry.channel) }
            }
            return evicted
        }
        channel.closeFuture.whenComplete { _ in self.state.withLock { _ = $0.remove(ObjectIdentifier(channel)) } }
        for stranger in evicted { stranger.close(promise: nil) }
    }

    /// The descriptors of a known connection that outlives its channel. They count until the share is released.
    final class Share: Sendable {
        private let budget: ConnectionBudget
        private let descriptors: Int

        fileprivate init(of budget: ConnectionBudget, descriptors: Int) {
            self.budget = budget
            self.descriptors = descriptors
            budget.state.withLock { $0.descriptors[.known, default: 0] += descriptors }
        }

        deinit { budget.state.withLock { $0.descriptors[.known, default: 0] -= descriptors } }
    }

    /// Returns a share as large as that of a channel; nil if the budget does not count the channel.
    func share(of channel: any Channel) -> Share? {
        let descriptors = state.withLock { $0.entries[ObjectIdentifier(channel)]?.descriptors }
        return descriptors.map { Share(of: self, descriptors: $0) }
    }

    /// Notes that a connection has proved a secret. Returns false if there is no room for it, which a member always has.
    public func recognize(_ channel: any Channel, isMember: Bool = false) -> Bool {
        let size = size
        return state.withLock { state in
            guard let entry = state.entries[ObjectIdentifier(channel)], entry.standing == .stranger else { return true }
            guard isMember || state[.known] + entry.descriptors <= size else { return false }
            state.move(ObjectIdentifier(channel), to: .known)
            return true
        }
    }
}
