import LockstepFabric
import Testing

@Suite("Thread-bound values")
struct ThreadBoundTests {
    private final class Witness {
        let onEnd: () -> Void
        init(_ onEnd: @escaping () -> Void) { self.onEnd = onEnd }
        deinit { onEnd() }
    }

    @Test("A thread-bound value is read and changed in place")
    func changes() {
        let list = ThreadBound([1, 2])
        list.value.append(3)
        list.value[0] += list.value[1]
        #expect(list.value == [3, 2, 3])
    }

    @Test("A thread-bound value allows nested reads")
    func reads() {
        let list = ThreadBound([1, 2])
        let sums = list.value.map { $0 + list.value.count }
        #expect(sums == [3, 4])
    }

    @Test("A thread-bound value is released with its owner")
    func ends() {
        var ends = 0
        do {
            let owner = ThreadBound(Witness { ends += 1 })
            withExtendedLifetime(owner) {}
        }
        #expect(ends == 1)
    }
}
