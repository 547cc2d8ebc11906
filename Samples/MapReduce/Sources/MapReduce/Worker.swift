import Foundation
import Lockstep
import LockstepCollectives

/// One worker of a word count.
@main
struct Worker {
    static func main() async {
        var arguments = CommandLine.arguments.dropFirst()
        let dies = arguments.first == "--die-in-shuffle" && arguments.popFirst() != nil
        guard let name = arguments.popFirst(), let size = arguments.popFirst().flatMap({ Int($0) }), !arguments.isEmpty
        else {
            say("Usage: MapReduce [--die-in-shuffle] NAME WORKERS FILE...")
            exit(64)
        }
        do {
            let node = try await Node.join(NodeConfiguration(cluster: "word-count", name: name, expecting: size))
            let team = try await node.team("workers", size: size)
            while true {
                guard let lines = try await countWords(in: Array(arguments), with: team, dying: dies) else {
                    say("A worker is lost. Counting again with \(team.participants).")
                    continue
                }
                try FileHandle.standardOutput.write(contentsOf: lines)
                return await node.leave()
            }
        } catch {
            say("\(error)")
            exit(1)
        }
    }

    /// Returns the sorted counts; nil if a worker was lost with its part of them. All survivors get the same answer.
    static func countWords(in files: [String], with team: Team, dying: Bool) async throws -> [UInt8]? {
        let workers = team.participants

        // Map: each worker counts the words of its share of the files.
        var mapped = WordCounts()
        for place in stride(from: team.rank, to: files.count, by: workers.count) {
            mapped.add(text: [UInt8](try Data(contentsOf: URL(filePath: files[place]))))
        }
        let parts = mapped.lines(inParts: workers.count)

        // Shuffle: all counts of a word go to one worker.
        // The barrier only makes the workers begin together, so that one of them can die in the middle.
        try await team.barrier()
        if dying { Thread.detachNewThread { kill(getpid(), SIGKILL) } }
        guard team.participants == workers else { return nil }
        let shuffled = try await team.allToAll(parts)
        guard team.participants == workers else { return nil }

        // Reduce: each worker adds up the counts of its words, and gives the sums to all.
        var reduced = WordCounts()
        for part in shuffled.value { reduced.add(lines: part) }
        let gathered = try await team.allGather(reduced.lines()[0])
        guard gathered.contributors == workers else { return nil }

        var all = WordCounts()
        for part in gathered.value { all.add(lines: part) }
        return all.lines()[0]
    }

    static func say(_ text: String) { try? FileHandle.standardError.write(contentsOf: Data("\(text)\n".utf8)) }
}
