import Glibc
import LockstepSettings
import LockstepStorage
import Logging

/// A node with a ``Shelf``, for `Tests/System/storage`. It takes its settings from the environment, and answers each line of its input with a number.
@main
enum ShelfProgram {
    private static let callBytes = 200_000
    private static let callsAtOnce = 8
    private static let pageKeys = 1000

    static func main() async {
        do {
            let logger = Logger(label: "shelf") { StreamLogHandler.standardError(label: $0) }
            let node = try await Node.join(NodeSettings().configuration(), logger: logger)
            var options = GroupOptions(durability: .everyMember)
            options.allowedAtMemoryLimit = ["remove"]
            let shelf = try await node.host("shelf", options: options) { Shelf(actorSystem: $0) }
            Task { await serve(shelf.within(.seconds(300))) }
            try await node.run()
        } catch {
            print(error)
            exit((error as? LockstepError)?.exitCode ?? 1)
        }
    }

    private static func serve(_ shelf: Shelf.Handle) async {
        while let line = await BlockingThread.value(named: "input", { readLine() }) {
            let words = line.split(separator: " ")
            do { print(try await run(words.first ?? "", words.compactMap { Int($0) }, on: shelf)) } catch {
                print(error)
            }
            fflush(nil)
        }
    }

    private static func run(_ command: Substring, _ numbers: [Int], on shelf: Shelf.Handle) async throws -> Int {
        switch (command, numbers.count) {
        case ("add", 3): try await add(numbers[0]..<numbers[1], size: numbers[2], to: shelf)
        case ("renew", 1...): return try await shelf.renew(Array(numbers[1...]), size: numbers[0])
        case ("timers", 2), ("calls", 2):
            try await shelf.renewLater(0..<numbers[0], size: numbers[1], byTimer: command == "timers")
        case ("remove", 2): for page in pages(numbers[0]..<numbers[1], of: pageKeys) { try await shelf.remove(page) }
        case ("check", 1):
            var sum = 0
            for page in pages(0..<numbers[0], of: pageKeys) { sum += try await shelf.check(page) }
            return sum
        case ("snapshot", 0): try await shelf.group.takeSnapshot()
        case ("total", 0): break
        default: throw Usage()
        }
        return try await shelf.total()
    }

    private struct Usage: Error, CustomStringConvertible {
        let description =
            "The commands are: add FIRST END SIZE, renew SIZE KEY..., timers END SIZE, calls END SIZE, remove FIRST END, check END, snapshot, total."
    }

    private static func add(_ keys: Range<Int>, size: Int, to shelf: Shelf.Handle) async throws {
        var calls: [Call<Void>] = []
        for page in pages(keys, of: max(1, callBytes / size)) {
            let rows = page.map { Shelf.Row(key: $0, generation: 1, size: size) }
            calls.append(try await shelf.pipeline.add(rows, from: page.lowerBound))
            if calls.count == callsAtOnce { try await calls.removeFirst().value }
        }
        for call in calls { try await call.value }
    }

    private static func pages(_ keys: Range<Int>, of count: Int) -> [Range<Int>] {
        stride(from: keys.lowerBound, to: keys.upperBound, by: count).map { keys[$0...].prefix(count) }
    }
}
