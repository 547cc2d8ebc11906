import DequeModule
import Foundation
import LockstepTesting
import Testing

@testable import Lockstep
@_spi(Services) @testable import LockstepShards

enum PendingWork: String, CaseIterable, Codable, Sendable {
    case timer = "a pending timer: Desk lacks the method \"remind(_:)\""
    case effect = "a pending effect: Desk cannot decode it"
    case call = "a pending call to \"office\": Office lacks the method"
}

private enum Old {
    @Replicated distributed actor Office { distributed func file(_ page: Int) {} }

    @Replicated
    distributed actor Desk {
        enum Effect: Codable, Sendable { case mail(to: String) }

        private let office = Office.Handle(named: "office")
        private var reminders = KeyedMap<String, Int>()

        distributed func leave(_ work: PendingWork) {
            switch work {
            case .timer: timer(after: .seconds(3600)).remind(["ann"])
            case .effect: perform(.mail(to: "ann"))
            case .call: call(office).file(1)
            }
        }

        @Keyed(by: "users") distributed func remind(_ users: [String]) {
            for user in users { reminders[user, default: 0] += 1 }
        }
    }
}

/// A release that can run none of the work that the old release leaves.
private enum New {
    @Replicated distributed actor Office { distributed func file(_ page: Int, under name: String) {} }

    @Replicated(level: 2)
    distributed actor Desk {
        enum Effect: Codable, Sendable { case mail(to: String, subject: String) }

        private let office = Office.Handle(named: "office")
        private var reminders = KeyedMap<String, Int>()

        distributed func leave(_ work: PendingWork) { call(office).file(1, under: "a") }
    }
}

private struct Down: Error {}

extension Node {
    private var deskOptions: GroupOptions {
        GroupOptions(durability: configuration.dataDirectory == nil ? .inMemory : .everyMember)
    }

    fileprivate func hostOld() async throws -> Old.Desk.Handle {
        try await host(
            "desk", options: deskOptions, performing: { _, _ in throw Down() }, { Old.Desk(actorSystem: $0) })
    }

    fileprivate func hostNew() async throws -> New.Desk.Handle {
        try await host("desk", options: deskOptions, performing: { _, _ in }, { New.Desk(actorSystem: $0) })
    }
}

@Suite("A release that cannot run pending work", .timeLimit(.minutes(2)))
struct PendingWorkTests {
    private func expectRefusal(_ reason: String, _ body: () async throws -> Void) async {
        let error = await #expect(throws: LockstepError.self) { try await body() }
        let message = error?.message ?? ""
        #expect(error?.code == .schemaMismatch)
        #expect(message.contains(reason))
    }

    private func pendingCount(_ desk: Old.Desk.Handle) async throws -> Int {
        try await desk.group.wait { _ in true }
        let status = try await desk.group.status()
        return status.timers + status.outbox
    }

    @Test("The release is refused at its disk, and the old release still has the work", arguments: PendingWork.allCases)
    func fromDisk(work: PendingWork) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let desk = try await cluster["a"].hostOld()
            try await desk.leave(work)
            try await desk.group.takeSnapshot()
            try await cluster.restart()
            await expectRefusal(work.rawValue) { _ = try await cluster["a"].hostNew() }
            try await cluster.restart()
            #expect(try await pendingCount(cluster["a"].hostOld()) == 1)
        }
    }

    @Test(
        "The release gets no state when it joins, and its member can roll back", arguments: PendingWork.allCases,
        [false, true])
    func joining(work: PendingWork, isDurable: Bool) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            var desks: [Old.Desk.Handle] = []
            for name in cluster.names { desks.append(try await cluster[name].hostOld()) }
            try await desks[0].leave(work)
            try await cluster["c"].leave()
            if let directory = try cluster["c"].configuration.dataDirectory {
                try FileManager.default.removeItem(atPath: directory)
                for desk in desks[...1] { try await desk.group.takeSnapshot() }
            }
            try await cluster.start(["c"])
            await expectRefusal(work.rawValue) { try await cluster["c"].hostNew().leave(work) }
            try await cluster["c"].leave()
            try await cluster.start(["c"])
            #expect(try await pendingCount(cluster["c"].hostOld()) == 1)
        }
    }

    @Test("A call of a removed method is found in the log of a shard that it has only visited")
    func loggedVisit() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let options = GroupOptions(durability: .everyMember)
            let desk = try await cluster["a"].host(
                "desk", shards: 2, options: options, performing: { _, _ in }, { Old.Desk(actorSystem: $0) })
            try await desk.remind(Array(names.prefix(20)))
            try await desk.shards.verify()
            try await desk.shards.shard(0).group.takeSnapshot()
            try await cluster.restart()
            await expectRefusal("\"desk/1\": it lacks the method \"remind(_:)\"") {
                _ = try await cluster["a"].host(
                    "desk", shards: 2, options: options, performing: { _, _ in }, { New.Desk(actorSystem: $0) })
            }
            try await cluster.restart()
            let again = try await cluster["a"].host(
                "desk", shards: 2, options: options, performing: { _, _ in }, { Old.Desk(actorSystem: $0) })
            #expect(try await again.shards.verifiedStatuses().map(\.entries).reduce(0, +) == 20)
        }
    }

    @Test("A call of a removed method is found while it waits for a slot")
    func waitingCall() async throws {
        let call = try EncodedCall(ActorSchema.number(of: "remind(_:)")) { try $0.add(["ann"]) }
        let shard = Shard()
        shard.state.holds[1, default: SlotHold()].queue.append(
            CrossShardTransaction(call: call, caller: .timer, keys: [1]))
        var writer = StateWriter()
        shard.writeState(to: &writer)
        var reader = try StateReader(writer.finish().encoded())
        reader.callCheck = CallCheck(Old.Desk.schema)
        _ = try shard.readState(from: reader)
        reader.callCheck = CallCheck(New.Desk.schema, after: [Old.Desk.schema])
        await expectRefusal("a call that waits in a shard") { _ = try shard.readState(from: reader) }
    }
}
