import Synchronization

/// The transactions whose markers this process has written, until it has told the coordinator.
final class MarkedTransactions: Sendable {
    /// The most numbers. The ``Supervisor`` finishes a transaction whose number is dropped.
    private static let countMax = 1024

    private let numbers = Mutex<[Int]>([])

    func add(_ number: Int) { numbers.withLock { $0 = $0.suffix(Self.countMax - 1) + [number] } }

    func take() -> [Int] { numbers.withLock { exchange(&$0, with: []) } }
}
