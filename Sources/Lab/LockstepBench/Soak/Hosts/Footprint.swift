import Foundation

/// The resources that a process holds, or their growth.
struct Footprint: Equatable {
    var descriptors = 0
    var mappings = 0
    var mebibytes = 0

    /// The growth that is no leak: pools of threads and the allocator's arenas fill slowly, and the journal grows.
    static let allowance = Footprint(descriptors: 8, mappings: 48, mebibytes: 48)
    /// The fewest samples from which growth is judged.
    static let samplesMin = 9

    /// Returns the least of the last third of the samples, less the most of the first third. So a resource that rises
    /// and falls with the number of members has not grown. Returns nil if there are too few samples.
    static func growth(of samples: [Footprint]) -> Footprint? {
        guard samples.count >= samplesMin else { return nil }
        let first = samples.prefix(samples.count / 3)
        let last = samples.suffix(samples.count / 3)
        return Footprint { resource in max(0, (last.map(resource).min() ?? 0) - (first.map(resource).max() ?? 0)) }
    }

    /// Returns the greater value of each resource.
    func union(_ other: Footprint) -> Footprint { Footprint { resource in max(resource(self), resource(other)) } }

    /// True if this growth exceeds the allowance for any resource.
    var isLeak: Bool { union(Self.allowance) != Self.allowance }

    var text: String { "\(descriptors) descriptors, \(mappings) mappings and \(mebibytes) MiB" }
}

extension Footprint {
    /// Reads the footprint of a process; nil if the process has ended.
    init?(of process: pid_t) {
        guard let descriptors = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(process)/fd"),
            let maps = try? FileHandle(forReadingAtPath: "/proc/\(process)/maps")?.readToEnd(),
            let status = try? FileHandle(forReadingAtPath: "/proc/\(process)/status")?.readToEnd()
        else { return nil }
        let memory = ProcessMemory(status: String(decoding: status, as: UTF8.self))
        self.init(
            descriptors: descriptors.count, mappings: [UInt8](maps).count { $0 == UInt8(ascii: "\n") },
            mebibytes: Int(memory.ownBytes >> 20))
    }

    private init(_ value: ((Footprint) -> Int) -> Int) {
        self.init(descriptors: value(\.descriptors), mappings: value(\.mappings), mebibytes: value(\.mebibytes))
    }
}
