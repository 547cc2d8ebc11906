import LockstepCoreTesting

/// The parent's record of one member of its process cluster.
package struct MemberProcess {
    package let name: String
    /// The member's address if the process cluster is over TCP.
    let address: String
    package let process: ChildProcess
    /// The exit statuses allowed for this member.
    package var allowedEnds: Set<ProcessStatus> = []
    /// The reader of the member's sheet; nil until its callers begin.
    package private(set) var reading: SheetReading?
    /// The last view that the member has reported.
    package private(set) var view: ReportedView?
    /// The final state of the member's replica, as the member reports it.
    package private(set) var replica: RunVerdict.Replica
    package private(set) var hasEnded = false
    /// The number of times that the member joined again after an exclusion that no injected fault explains.
    private(set) var unexpectedReturns: UInt64 = 0
    private(set) var effects = EffectRecord()
    /// The coordination calls of the member's clients.
    private(set) var history = CoordinationHistory.Member()
    /// The last lines of output that are not messages.
    package private(set) var log: [String] = []
    /// The longest pause of the member's callers since watching began, in nanoseconds.
    package private(set) var longestPause: UInt64 = 0
    private var watchedSince: Int64 = .max
    /// The number of results after which the member is at work.
    private var resultsNeeded: UInt64 = 0
    private let callers: Int

    private static let logMax = 16
    /// The number of results in a view after which the member's start-up is over.
    private let resultsAtWork: UInt64

    /// - Parameter sharesMore: True if its clients do more than updates, which leaves little time for updates.
    package init(name: String, address: String, process: ChildProcess, callers: Int, sharesMore: Bool) {
        self.name = name
        self.address = address
        self.process = process
        self.callers = callers
        resultsAtWork = sharesMore ? 20 : 200
        replica = RunVerdict.Replica(name: name)
    }

    /// Reads the process's new output.
    package mutating func update() {
        for line in process.newLines() { read(line) }
        longestPause = max(longestPause, reading?.longestPause(endingAfter: watchedSince) ?? 0)
    }

    /// Starts tracking the longest pause that ends after `time`.
    package mutating func watchPauses(endingAfter time: Int64) {
        watchedSince = time
        longestPause = 0
    }

    private mutating func read(_ line: String) {
        switch WorkerMessage(line) {
        case .begins(let descriptor): open(Int32(clamping: descriptor))
        case .view(let view):
            let hasReturned = self.view.map { $0.incarnation != view.incarnation } ?? false
            if hasReturned, !allowedEnds.contains(WorkerProgram.excluded) { unexpectedReturns += 1 }
            self.view = view
            resultsNeeded = results + resultsAtWork
        case .caller(let caller, let sequence): replica.sequences[caller] = sequence
        case .result(let update, let result): replica.results[update] = result
        case .effect(let update, let version): effects.note(update, version: version)
        case .call(let number, let call, let time): history.note(call, as: number, at: time)
        case .answer(let number, let answer, let time): history.note(answer, to: number, at: time)
        case .end(let end):
            replica.end = end
            hasEnded = true
        case nil: note(line)
        }
    }

    /// Opens the member's sheet, which cannot be read if the member has ended since announcing it.
    private mutating func open(_ descriptor: Int32) {
        do {
            reading = try SheetReading(of: process.id, descriptor: descriptor)
        } catch {
            note("\(error)")
        }
    }

    private mutating func note(_ line: String) { log = (log + [line]).suffix(Self.logMax) }

    // MARK: - Progress

    /// The last acknowledged update of each of the member's callers.
    package var acknowledged: [(caller: UInt64, sequence: UInt64)] {
        guard let reading else { return [] }
        return reading.acknowledged(callers: callers).enumerated().map { caller, sequence in
            (CallerLoad.id(of: caller, in: process.id), sequence)
        }
    }

    /// The results that the member's callers received for their last updates.
    var told: [CallerUpdate: UInt64] {
        guard let reading else { return [:] }
        let results = (0..<callers).flatMap { caller in
            reading.lastResults(of: caller).map { sequence, result in
                (CallerUpdate(caller: CallerLoad.id(of: caller, in: process.id), sequence: sequence), result)
            }
        }
        return Dictionary(uniqueKeysWithValues: results)
    }

    /// The number of queries with wrong answers.
    var wrongAnswers: UInt64 { reading?.wrongAnswers ?? 0 }

    private var results: UInt64 { acknowledged.reduce(0) { $0 + $1.sequence } }

    /// Lets the member count as at work only after more results than its callers have calls in flight.
    mutating func demandNewResults() {
        resultsNeeded = max(resultsNeeded, results + UInt64(callers * UpdateAccount.callsAtOnce))
    }

    /// True if the member's callers have got results since its last view, and since ``demandNewResults()``.
    package var isAtWork: Bool { view != nil && results > resultsNeeded }

    /// The member's state or exit status, with its last output, as readable text.
    package var whereabouts: String {
        let view = view.map { "view \($0.number) of \($0.members) members" } ?? "no view"
        let state = process.status.map { "\($0)" } ?? "runs"
        let log = log.map { "\n        \($0)" }.joined()
        return "\n    \(name) (process \(process.id)) \(state), \(view)\(log)"
    }
}
