/// A defect that can be injected into a simulation of coordination, to see that its checkers notice.
package enum CoordinationFlaw: String, CaseIterable, Sendable {
    /// A lock has room for two.
    case twoHolders = "two-holders"
    /// Some turns have one token.
    case sameToken = "same-token"
    /// A client sends some updates again under another number.
    case newNumber = "new-number"
    /// Of several that are let go together, one is not told.
    case partOfAll = "part-of-all"
    /// A lock is not given back.
    case kept
    /// A process that is out of touch goes on with what it holds.
    case untold
    /// A silent member's holds are given to others at once.
    case noGrace = "no-grace"
    /// An item counts as done before its consumer has done it.
    case earlyFinish = "early-finish"
    /// A client is not told some of what is published.
    case missedNews = "missed-news"

    /// As the command line has them.
    package static var names: [String] { allCases.map(\.rawValue) }
}
