import LockstepFabric
import NIOCore
import Synchronization

/// Stores the frames of one connection in the peer region, in order.
///
/// The connection's thread reads the socket. It may lend the socket to the poller, which then receives without a second thread.
final class TCPInbox: Sendable {
    /// The size of a read, in bytes, from which the connection's thread keeps the socket: it copies while the poller delivers.
    static let bulkMin = 4 << 10

    private struct State {
        /// Bytes that do not make a word yet, kept separately so that the read buffer can be reused.
        var rest = ByteBuffer()
        /// The range of the current frame that has not arrived yet.
        var missing = 0..<0
        var isWaking = false
        var isFenced = false
        /// The channel whose socket the poller reads.
        var lender: (any Channel)?
    }

    private let region: Region
    private let state = Mutex(State())
    /// True while there is a lender. The poller looks at it in each turn, without the lock.
    private let hasLender = Atomic(false)

    /// - Parameter region: The memory behind the peer region.
    init(_ region: Region) { self.region = region }

    /// Fences the inbox: after this returns, the peer region is not changed any more.
    func fence() { state.withLock { $0.isFenced = true } }

    /// Stores bytes that the connection's thread has read. Returns whether a frame asks to wake the reader, or nil if no correct
    /// peer sends these bytes.
    func receive(_ bytes: inout ByteBuffer) -> Bool? {
        state.withLock { state in
            state.isWaking = false
            return store(&bytes, &state) ? state.isWaking : nil
        }
    }

    // MARK: - Lending the socket

    var isLent: Bool { hasLender.load(ordering: .sequentiallyConsistent) }

    /// Lets the poller read the socket of a channel that has no read pending. The caller must wake the poller afterwards.
    func lend(_ channel: any Channel) {
        state.withLock { state in
            state.lender = channel
            hasLender.store(true, ordering: .sequentiallyConsistent)
        }
    }

    /// Lets the connection's thread read again.
    func endLoan() {
        guard isLent else { return }
        let lender = state.withLock { state in
            hasLender.store(false, ordering: .sequentiallyConsistent)
            return state.lender.take()
        }
        lender?.read()
    }

    /// Stores the bytes that wait in a lent socket. Returns false if the connection's thread must read the next ones.
    func receive(from socket: DirectSocket, through bytes: inout ByteBuffer) -> Bool {
        state.withLock { state in
            guard let lender = state.lender else { return true }
            let readiness = socket.readiness
            guard readiness == .readable else { return readiness == .empty }
            let count = socket.read(&bytes, upTo: Self.bulkMin)
            // After a hangup SwiftNIO reads unasked, and may have taken earlier bytes. The stream then ends before both reads.
            guard socket.readiness != .hungUp, store(&bytes, &state), socket.isOpen else {
                state.isFenced = true
                lender.close(promise: nil)
                return false
            }
            return count < Self.bulkMin
        }
    }

    // MARK: - Frames

    /// Returns false if no correct peer sends these bytes.
    private func store(_ bytes: inout ByteBuffer, _ state: inout State) -> Bool {
        if state.rest.readableBytes > 0 {
            var end = bytes.readSlice(length: min(8 - state.rest.readableBytes, bytes.readableBytes)) ?? ByteBuffer()
            state.rest.writeBuffer(&end)
            guard var word = state.rest.readSlice(length: 8) else { return true }
            guard storeWords(&word, &state) else { return false }
        }
        guard storeWords(&bytes, &state) else { return false }
        if bytes.readableBytes > 0 {
            state.rest.clear()
            state.rest.writeBuffer(&bytes)
        }
        return true
    }

    private func storeWords(_ bytes: inout ByteBuffer, _ state: inout State) -> Bool {
        while bytes.readableBytes >= TCPFrame.headSize {
            if state.missing.isEmpty {
                guard let head = bytes.readInteger(endianness: .little, as: UInt64.self),
                    let range = TCPFrame.range(head, within: region.size)
                else { return false }
                state.missing = range
                if range.isEmpty { state.isWaking = true }
            } else {
                let count = min(state.missing.count, bytes.readableBytes & ~7)
                let start = state.missing.lowerBound
                bytes.readWithUnsafeReadableBytes { source in
                    if !state.isFenced {
                        region.storeWords(UnsafeRawBufferPointer(rebasing: source[..<count]), at: start)
                    }
                    return count
                }
                state.missing = start + count..<state.missing.upperBound
            }
        }
        return true
    }
}
