import LockstepCoordination
import LockstepCoreTesting
import LockstepModels

/// The operations on counters and versioned values, to be checked against their guarantees.
final class ValueChecker {
    /// An operation that was begun.
    enum Begun {
        case addition(String, Int)
        case put(Int)
    }

    private var additions: [String: [HistoryOperation<Int, Int>]] = [:]
    private var accesses: [HistoryOperation<VersionedModel.Input, VersionedModel.Output>] = []
    private var seen: [String: UInt64] = [:]
    private var valuesEver: UInt64 = 0

    var count: Int { additions.values.reduce(accesses.count) { $0 + $1.count } }

    // MARK: - Counters

    func beginAdding(to key: String, at now: Int64) -> Begun {
        additions[key, default: []].append(HistoryOperation(1, nil, at: Self.time(now, now)))
        return .addition(key, additions[key, default: []].count - 1)
    }

    func end(_ begun: Begun, _ sum: Int, at now: Int64) {
        guard case .addition(let key, let place) = begun, let operation = additions[key]?[place] else { return }
        additions[key]?[place] = HistoryOperation(1, sum, at: operation.time.lowerBound...UInt64(now))
    }

    func noteCount(of key: String, _ count: Int, from began: Int64, to now: Int64) {
        additions[key, default: []].append(HistoryOperation(0, count, at: Self.time(began, now)))
    }

    // MARK: - Values with versions

    /// The version of a value that was seen last.
    func versionSeen(_ key: String) -> UInt64 { seen[key] ?? 0 }

    func noteRead(_ key: String, _ entry: Versioned<UInt64>?, from began: Int64, to now: Int64) {
        let version = entry?.version ?? 0
        seen[key] = version
        accesses.append(
            HistoryOperation(.get(key), .init(value: entry?.value ?? 0, version: version), at: Self.time(began, now)))
    }

    func beginPutting(_ key: String, replacing version: UInt64?, at now: Int64) -> (value: UInt64, begun: Begun) {
        valuesEver += 1
        let input = VersionedModel.Input.put(key, valuesEver, replacing: version)
        accesses.append(HistoryOperation(input, nil, at: Self.time(now, now)))
        return (valuesEver, .put(accesses.count - 1))
    }

    func end(_ begun: Begun, version: UInt64?, at now: Int64) {
        guard case .put(let place) = begun else { return }
        let operation = accesses[place]
        accesses[place] = HistoryOperation(
            operation.input, .init(value: 0, version: version), at: operation.time.lowerBound...UInt64(now))
        guard case .put(let key, _, _) = operation.input, let version else { return }
        seen[key] = version
    }

    // MARK: - The end

    func finish() throws {
        for (_, operations) in additions.sorted(by: { $0.key < $1.key }) {
            try checkLinearizability(of: operations, against: CounterModel())
        }
        try checkLinearizability(of: accesses, against: VersionedModel(), partitionedBy: \.key)
    }

    private static func time(_ began: Int64, _ now: Int64) -> ClosedRange<UInt64> { UInt64(began)...UInt64(now) }
}
