/// A defect that can be injected into a simulation of coordination, to see that its checkers notice.
package enum CoordinationBug: String, CaseIterable, Sendable {
    /// A lock has room for two.
    case twoHolders = "two-holders"
    /// Several holds get the same token.
    case sameToken = "same-token"
    /// A client sends some updates again under another number.
    case newNumber = "new-number"
    /// One of several parties released together is not notified.
    case partOfAll = "part-of-all"
    /// A lock is not given back.
    case kept
    /// A process that is out of touch keeps using its holds.
    case untold
    /// A silent member's holds are given to others at once.
    case noGrace = "no-grace"
    /// An item counts as done before its consumer has done it.
    case earlyFinish = "early-finish"
    /// A client misses some published changes.
    case missedNews = "missed-news"
    /// A member without a majority does not tell its clients.
    case silentMinority = "silent-minority"

    /// The command-line names of the bugs.
    package static var names: [String] { allCases.map(\.rawValue) }
}
