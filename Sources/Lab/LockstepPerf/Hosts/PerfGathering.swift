import Distributed
import Foundation
@_spi(Services) import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// The measurement plans and results that manually started members exchange.
@Replicated
distributed actor PerfGathering {
    private var plans: [String: String] = [:]
    private var reports: [String: [UInt8]] = [:]

    /// Records a member's measurement plan.
    distributed func plan(_ plan: String, of member: String) { plans[member] = plan }

    /// Records a member's results, as JSON.
    distributed func report(_ json: [UInt8], of member: String) { reports[member] = json }

    /// Returns the plan of each member that has announced one.
    @Query
    distributed func allPlans() -> [String: String] { plans }

    /// Returns each member's results.
    @Query
    distributed func allReports() -> [String: [UInt8]] { reports }
}

extension PerfGathering {
    /// The members that have agreed on a measurement plan.
    struct Members: Sendable {
        fileprivate let handle: PerfGathering.Handle
        /// The members' names, by rank.
        let members: [String]
        fileprivate let own: String

        /// Sends this member's results to the other members, and waits for theirs.
        func exchange<Result: Codable & Sendable>(_ result: Result) async throws -> PerfFindings<Result> {
            try await handle.report(Array(JSONEncoder().encode(result)), of: own)
            let count = members.count
            let reports = try await handle.group.wait(timeout: PerfLimits.answer) { replica in
                let reports = replica.allReports()
                return reports.count == count ? reports : nil
            }
            let results = try members.map { name in
                guard let json = reports[name] else { throw ProgramFailure("The member \(name) has not reported.") }
                return try JSONDecoder().decode(Result.self, from: Data(json))
            }
            return PerfFindings(results, names: members)
        }
    }

    /// Waits until all members have submitted their plan.
    ///
    /// - Throws: A ``PerfDisagreement`` if the plans differ.
    static func agree(on plan: String, of node: Node, members count: Int) async throws -> Members {
        let view = node.membership.view
        let names = view.members.map(\.name)
        let own = names[view.rank]
        guard names.count == count else {
            throw PerfDisagreement("The members of this cluster have begun without \(own): choose another --cluster.")
        }
        let handle = try await node.host("perf-gathering") { PerfGathering(actorSystem: $0) }
        try await handle.plan(plan, of: own)
        let plans = try await handle.group.wait(timeout: PerfLimits.answer) { replica in
            let plans = replica.allPlans()
            return plans.count == count ? plans : nil
        }
        if let other = names.first(where: { plans[$0] != plan }) {
            throw PerfDisagreement(
                """
                \(other) measures with "\(plans[other] ?? "")", and \(own) with "\(plan)". Start all members with the \
                same options.
                """
            )
        }
        return Members(handle: handle, members: names, own: own)
    }
}

/// The reason why members that were started by hand do not measure together.
struct PerfDisagreement: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
