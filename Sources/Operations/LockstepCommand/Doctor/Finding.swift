import LockstepConsole

/// One thing that the doctor has looked at.
struct Finding: Equatable {
    enum Grade: String {
        case good
        case warning
        case bad

        fileprivate var word: String {
            switch self {
            case .good: "ok"
            case .warning: "note"
            case .bad: "bad"
            }
        }

        fileprivate var style: Style {
            switch self {
            case .good: .green
            case .warning: .yellow
            case .bad: .red
            }
        }
    }

    let grade: Grade
    let fact: String
    /// The suggested remedy.
    let fix: String?

    static func good(_ fact: String) -> Finding { Finding(grade: .good, fact: fact, fix: nil) }
    static func warning(_ fact: String, fix: String) -> Finding { Finding(grade: .warning, fact: fact, fix: fix) }
    static func bad(_ fact: String, fix: String) -> Finding { Finding(grade: .bad, fact: fact, fix: fix) }

    /// The finding and, below it, the remedy.
    var text: String {
        let word = grade.word.rightPadded(to: 4)
        let line = "\(Terminal.hasColor ? grade.style(word) : word)  \(fact)\n"
        return line + (fix.map { "      \($0)\n" } ?? "")
    }

    var json: JSONObject {
        ["grade": grade.rawValue, "fact": fact, "fix": fix]
    }
}
