import LockstepShards

extension Value {
    /// Returns the memory of an entry with this value. It is estimated from the first elements, each with the memory that it takes beside its bytes.
    func estimatedBytes() -> Int {
        let sampled = 16
        // The form itself may differ between replicas.
        let isPacked = kind == .stream || count <= CompactMap<Int>.packedCountMax
        func overhead(_ bytes: Int) -> Int { isPacked ? bytes / 24 : bytes }
        let sample: [Int] =
            switch self {
            case .string, .pages: [1]
            case .list(let list): list.prefix(sampled).map { 40 + $0.count }
            case .set(let set): set.contents.numbers.prefix(sampled).map { overhead(64) + $0.key.count }
            case .hash(let hash):
                hash.contents.fields.prefix(sampled).map { overhead(88) + $0.key.count + $0.value.value.count }
            case .sortedSet(let set): set.contents.scores.prefix(sampled).map { overhead(112) + $0.key.count }
            case .stream(let stream):
                stream.entries.prefix(sampled).map { $0.value.reduce(overhead(80)) { $0 + overhead(24) + $1.count } }
            }
        return 96 + sample.reduce(0, +) * count / max(1, sample.count)
    }
}
