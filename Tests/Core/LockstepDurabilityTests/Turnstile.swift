import Lockstep
import Synchronization

@testable import LockstepFixtures

/// An actor whose snapshot cannot be decoded until a test opens a latch.
@Replicated
distributed actor Turnstile {
    struct Token: Codable {
        static let closedLatches = Mutex<[String]>([])

        let latch: String

        init(latch: String) { self.latch = latch }

        init(from decoder: any Decoder) throws {
            let latch = try decoder.container(keyedBy: CodingKeys.self).decode(String.self, forKey: .latch)
            if Self.closedLatches.withLock({ $0.contains(latch) }) { Latch.named(latch).pass() }
            self.latch = latch
        }
    }

    private var tokens: [Token] = []

    distributed func put(_ token: Token) { tokens.append(token) }

    distributed func put(_ token: Token, count: Int) { tokens += Array(repeating: token, count: count) }

    @Query distributed func count() -> Int { tokens.count }
}
