import Foundation
@_spi(Services) import LockstepShards

@Replicated(key: UUID.self)
distributed actor Cart {
    private var items: [Int] = []

    distributed func add(_ item: Int) -> Int {
        items.append(item)
        return items.count
    }
}

/// The values of ``Cart`` in a map.
@Replicated
distributed actor CartTable {
    private var items = KeyedMap<UUID, [Int]>()

    @Keyed(by: "cart")
    distributed func add(_ item: Int, to cart: UUID) -> Int {
        items[cart, default: []].append(item)
        return items[cart, default: []].count
    }
}

func measureIdleActors(_ count: Int, on nodes: [Node]) async throws {
    let carts = try await nodes[0].host("carts", shards: shardCount) { Cart(actorSystem: $0) }
    try await reportMemory("idle actors", count) { try await carts[UUID()].pipeline.add($0) }
}

func measureMapEntries(_ count: Int, on nodes: [Node]) async throws {
    let carts = try await nodes[0].host("carts", shards: shardCount) { CartTable(actorSystem: $0) }
    try await reportMemory("entries of a KeyedMap", count) { try await carts.pipeline.add($0, to: UUID()) }
}

/// Adds `count` carts, and prints the growth of the process. Freed memory would hide growth, so a process measures only once.
private func reportMemory(_ name: String, _ count: Int, _ addCart: (Int) async throws -> Call<Int>) async throws {
    let before = try residentBytes()
    try await pipeline(count, addCart)
    print("\(count) \(name): \((try residentBytes() - before) / count) bytes each")
}

/// Returns the resident memory of this process, without files and rings.
private func residentBytes() throws -> Int {
    let lines = try String(contentsOfFile: "/proc/self/status", encoding: .utf8).split(separator: "\n")
    guard let line = lines.first(where: { $0.hasPrefix("RssAnon:") }),
        let kibibytes = Int(String(line.filter(\.isNumber)))
    else { throw CocoaError(.fileReadCorruptFile) }
    return kibibytes * 1024
}
