import CLockstep
import Glibc
import LockstepFabric

/// An order to a node, from a process of the same user on its host, or from an operator on another host.
package enum AdminCommand: Codable, Hashable, Sendable {
    /// Treat members as dead: see ``Membership/forget(_:)``.
    case forget([String])
    /// Let a durable group go on without the holders that it waits for.
    case acceptLoss(group: String)
    /// Hand over and leave. Without force, the node refuses if that would harm a group.
    case drain(isForced: Bool)
    /// Tell another member to leave at once, on the same condition.
    case remove(String, isForced: Bool)
    /// Let a removed node join again, or give a member a vote.
    case admit(String)
    /// Refuse the keys that were issued to a name. Without force, such a key must have connected before.
    case revoke(String, isForced: Bool)
    /// Change nothing, and answer with the revoked credentials and the removed nodes.
    case listDenials
    /// Change nothing, and answer with the members.
    case listMembers
    /// Change nothing, and answer an inquiry.
    case inquire(Inquiry)
    /// Delete a group on all members: see ``Node/delete(_:)``.
    case delete(group: String)
    /// Choose the replica to keep: see ``Node/keepReplica(of:on:)``.
    case keep(group: String, member: String)

    /// The time that both ends have for an order and its answer.
    package static let timeout = Duration.seconds(5)
    /// The pause between two attempts to read a connection.
    private static let pause = Duration.milliseconds(5)

    /// A node's answer to an order.
    package struct Answer: Codable, Hashable, Sendable {
        /// Nil if the order was carried out.
        package private(set) var refusal: String?
        /// The name of the node that answers.
        package private(set) var speaker = ""
        /// The incarnation of each member by its name, in the view in which the order arrived.
        package private(set) var members: [String: UInt64] = [:]
        /// The addresses of the voters after the order; empty on one host.
        package private(set) var voters: [String] = []
        /// The answer to ``AdminCommand/listDenials``.
        package private(set) var denied: [String] = []
        /// The encoded answer to ``AdminCommand/inquire(_:)``.
        package private(set) var report: [UInt8] = []

        package init(report: [UInt8]) { self.report = report }

        package init(refusal: String) { self.refusal = refusal }

        package init(_ view: ClusterView, voters: [String], denied: [String]) {
            self.voters = voters
            speaker = view.me.name
            for member in view.members { members[member.name] = member.incarnation }
            self.denied = denied
        }

        /// Throws the refusal as `invalidConfiguration`, if there is one.
        package func checked() throws(LockstepError) -> Answer {
            if let refusal { throw LockstepError(.invalidConfiguration, refusal) }
            return self
        }
    }

    /// True for the orders that an operator may give from another host.
    package var mayBeRemote: Bool {
        switch self {
        case .remove(let name, _), .admit(let name), .revoke(let name, _): name.fitsName
        case .listMembers, .listDenials, .inquire: true
        case .forget, .acceptLoss, .drain, .delete, .keep: false
        }
    }

    // MARK: - At the node

    /// Receives an order, carries it out, and answers. Anything other than an order ends the connection.
    package static func serve(_ socket: LocalSocket, _ body: (AdminCommand, _ author: String) async -> Answer) async {
        // Without an answer, the command reports `noAnswer`.
        guard let bytes = await receive(from: socket), let order: AdminCommand = try? WireReader.value(in: bytes) else {
            return
        }
        await StatusMessage.send(WireWriter.bytes(ofPlain: await body(order, author(at: socket))), to: socket)
    }

    /// Describes the process at the other end. Its login user stays the same through `sudo` and `runuser`.
    private static func author(at socket: LocalSocket) -> String {
        // The details are left out if the kernel does not give them.
        let process = (try? socket.peer().process) ?? 0
        let login = (try? InputFile("/proc/\(process)/loginuid").read(upTo: 16)).flatMap {
            Int32(String(decoding: $0, as: UTF8.self))
        }
        return "process \(process) of user \(getuid()) on this host" + (login.map { ", logged in as user \($0)" } ?? "")
    }

    private static func receive(from socket: LocalSocket) async -> [UInt8]? {
        let deadline = timeout.deadline
        while true {
            switch socket.receive() {
            case .message(let bytes, _): return bytes
            case .nothing where now() < deadline: guard await sleepUnlessCancelled(for: pause) else { return nil }
            case .nothing, .tooLong, .closed: return nil
            }
        }
    }

    // MARK: - At the other process

    /// Sends the order to a node of this host and user, and blocks until the node has answered.
    ///
    ///  - Throws: ``LockstepError``: ``LockstepError/Code/noAnswer``, or the reason of the node with
    ///   ``LockstepError/Code/invalidConfiguration``.
    @discardableResult
    package func give(to node: StatusAddress) throws(LockstepError) -> Answer {
        let answer: Answer
        do {
            answer = try WireReader.value(in: StatusMessage.ask(try WireWriter.bytes(of: self), at: node.orders))
        } catch {
            throw StatusMessage.noAnswer(of: node, error)
        }
        return try answer.checked()
    }
}
