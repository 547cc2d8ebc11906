import ArgumentParser
import FoundationEssentials
import Lockstep
import LockstepCollectives
import LockstepConsole
import LockstepCoordination
import LockstepSettings
@_spi(Services) import LockstepShards

/// A member with actors of every kind of type, for the tests and the measurements of the Python package.
struct GalleryMember: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gallery-member",
        abstract: "Be a member that Python calls. The variables LOCKSTEP_… are its settings.",
        shouldDisplay: false)

    func run() async throws {
        let node = try await Node.join(NodeSettings().configuration())
        let gallery = try await node.host("gallery") { Gallery(actorSystem: $0) }
        _ = try await node.host("tills", shards: 4) { Tills(actorSystem: $0) }
        _ = try await node.host("tickets", shards: 2) { Ticket(actorSystem: $0) }
        _ = try await node.host("visitors", shards: 1) { Visitor(actorSystem: $0) }
        _ = try await node.host("lockers", shards: 1) { Locker(actorSystem: $0) }
        _ = try await (node.coordination(), node.collectives(), gallery.total())
        Terminal.writeLine("ready")
        try await node.run()
    }
}

@Replicated
distributed actor Gallery {
    enum Change: Codable { case added(total: Int) }
    enum Color: Codable { case red, darkBlue }
    enum Level: Int, Codable { case low = 1, high = 200 }
    enum Refusal: Error, Codable { case tooMuch(limit: Int), closed }
    enum Excuse: String, Error, Codable { case tired }

    indirect enum Shape: Codable, Hashable, Sendable {
        case circle(radius: Double)
        case pair(Shape, Shape)
        case empty
    }

    struct Label: RawRepresentable, Codable, Hashable { let rawValue: String }

    struct Box<Content: Codable & Sendable>: Codable { let content: Content }

    struct Point: Codable, Hashable {
        var x: Int
        var y: Double
    }

    struct Exhibit: Codable, Sendable {
        var id: UUID
        var unitPrice: UInt8
        var ratio: Float
        var wide: Int128
        var color: Color
        var level: Level
        var shape: Shape
        var label: Label
        var made: Date
        var pause: Duration
        var data: Data
        var list: [Point]
        var paths: Set<[Point]>
        var `class`: [Int: [String: Bool]]
        var range: Range<Int>
        var parts: [Exhibit]
        var note: String?
    }

    private var sum = 0

    distributed func add(_ amount: Int32) -> Int {
        sum += Int(amount)
        publish(.added(total: sum))
        return sum
    }

    distributed func increment() -> Int {
        sum += 1
        return sum
    }

    distributed func set(to total: Int) { sum = total }

    distributed func take(_ amount: Int) throws(Refusal) { if amount > 10 { throw .tooMuch(limit: 10) } }

    distributed func rest() throws(Excuse) { throw .tired }

    distributed func close() throws { throw Refusal.closed }

    distributed func echo(exhibit: Exhibit) -> Exhibit { exhibit }

    distributed func echo(_ bytes: Blob) -> Blob { bytes }

    distributed func echo(nested: Int??) -> Int?? { nested }

    @Query distributed func open(_ box: Box<Int?>) -> Int? { box.content }

    @Query distributed func count(of words: Set<String>) -> Int { words.count }

    @Query distributed func total() -> Int { sum }
}

@Replicated
distributed actor Tills {
    typealias Change = String

    struct Seat: ShardKey { let row: Int }

    private var cash = KeyedMap<String, Int>()
    private var visits = KeyedMap<Int, Int>()
    private var seats = KeyedMap<Seat, Int>()

    @Keyed(by: "payer", "payee")
    distributed func move(_ amount: Int, from payer: String, to payee: String) {
        cash[payer, default: 0] -= amount
        cash[payee, default: 0] += amount
        publish(payee)
    }

    @Keyed(by: "guest", "seat")
    distributed func visit(_ guest: Int, at seat: Seat) {
        visits[guest, default: 0] += 1
        seats[seat] = guest
    }

    @Keyed(by: "guests", "seat") @Query
    distributed func visits(of guests: [Int], at seat: Seat) -> [Int?] { guests.map { visits[$0] } + [seats[seat]] }

    @Keyed(by: "till") @Query
    distributed func balance(of till: String) throws(Gallery.Excuse) -> Int {
        guard let balance = cash[till] else { throw .tired }
        return balance
    }

    @Query distributed func total() -> Int { cash.reduce(0) { $0 + $1.value } }
}

@Replicated(key: UUID.self)
distributed actor Ticket {
    private var rides = 0

    distributed func add(_ count: Int) -> Int {
        rides += count
        return rides
    }

    @Keyed(by: "other") @Query
    distributed func total(with other: UUID) -> Int { rides + withActor(other) { $0.rides } }
}

@Replicated(key: String.self)
distributed actor Visitor {
    @Query distributed func greet(_ key: String) -> String { "\(key), \(self.key)" }
}

@Replicated(key: Int.self)
distributed actor Locker {
    @Query distributed func itself() -> KeyHandle { handle }

    @Query distributed func equals(_ other: KeyHandle) -> Bool { other == handle }
}
