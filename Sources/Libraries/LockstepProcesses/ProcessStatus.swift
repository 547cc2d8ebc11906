import Glibc

/// The way in which a process ended.
public enum ProcessStatus: Sendable, Hashable {
    /// The process exited with this code.
    case code(Int32)
    /// The process was ended by this signal.
    case signal(Int32)

    /// Decodes a status as shells report it: a value above 128 is 128 plus the signal.
    init(shell status: Int32) {
        self = status > 128 ? .signal(status - 128) : .code(status)
    }

    /// True if the process exited with code 0.
    public var isSuccess: Bool { self == .code(0) }
}

extension ProcessStatus: CustomStringConvertible {
    /// The outcome, as the end of a sentence that begins with the name of the process.
    public var description: String {
        switch self {
        case .code(let code): "ended with exit code \(code)"
        case .signal(let signal):
            "was ended by signal \(signal)" + (strsignal(signal).map { " (\(String(cString: $0)))" } ?? "")
        }
    }
}
