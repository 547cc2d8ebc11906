import LockstepCollectives
import LockstepCoreTesting

/// One operation of a simulated team. It is also the state that a newcomer gets. Every input follows from the step and its participant,
/// so each participant can check a result from the list of contributors.
struct CollectiveStep: Codable, Hashable, Sendable {
    /// The ID of the participant that has formed the team.
    let founder: UInt64
    var number = 0

    private var seed: UInt64 { founder &+ UInt64(number) &* 0x9E37_79B9_7F4A_7C15 }

    /// Returns numbers whose sum depends on their order.
    private func input(of participant: Participant, for receiver: Participant? = nil, count: Int) -> [Float] {
        var random = SeededRandom(seed: seed ^ participant.id &+ (receiver?.id ?? 0) &* 3)
        return (0..<count).map { _ in Float(random.pick(-999_999...999_999)) / Float(random.pick(1...99)) }
    }

    /// Makes the operation, checks its result, and returns its name and its contributors.
    func run(in team: Team) async throws -> (operation: String, contributors: [Participant]) {
        var random = SeededRandom(seed: seed)
        let count = random.pick([0, 1, 50, 400, 900])
        let root = random.pick(team.participants)
        let own = input(of: team.me, count: count)
        func sum(_ contributors: [Participant]) -> [Float] {
            let inputs = contributors.map { input(of: $0, count: count) }
            return inputs.dropFirst().reduce(inputs[0]) { zip($0, $1).map(+) }
        }
        func check<Value>(_ operation: String, _ result: Agreed<Value>, _ isRight: Bool) throws -> (
            String, [Participant]
        ) {
            guard isRight, result.contributors.contains(team.me) else {
                throw Violation(
                    .integrity, "The \(operation) of step \(number) does not have the inputs of \(result.contributors)."
                )
            }
            return (operation, result.contributors)
        }
        switch random.pick(0...6) {
        case 0:
            let result = try await team.reduce(own, .sum, to: root)
            return try check("reduce", result, result.value == (root == team.me ? sum(result.contributors) : nil))
        case 1:
            let result = try await team.reduceScatter(own, .sum)
            return try check(
                "reduceScatter", result, result.value.elements[...] == sum(result.contributors)[result.value.range])
        case 2:
            let result = try await team.allGather(own)
            return try check(
                "allGather", result, result.value == result.contributors.map { input(of: $0, count: count) })
        case 3:
            let result = try await team.allToAll(
                team.participants.map { input(of: team.me, for: $0, count: count / 2) })
            return try check(
                "allToAll", result,
                result.value == result.contributors.map { input(of: $0, for: team.me, count: count / 2) })
        case 4:
            guard try await team.broadcast(own, from: root) == input(of: root, count: count) else {
                throw Violation(.integrity, "The broadcast of step \(number) does not have the input of \(root).")
            }
            return ("broadcast", [root])
        default:
            let result = try await team.allReduce(own, .sum)
            return try check("allReduce", result, result.value == sum(result.contributors))
        }
    }
}
