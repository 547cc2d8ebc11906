/// The requests that a stage may run. A pipeline whose waiting results are at their limit runs only the requests that free memory.
enum Eligibility {
    case all
    /// The requests for which some stage has begun.
    case started
    /// The requests whose large results take at least this many bytes.
    case holding(bytes: Int)

    func covers(_ request: Request) -> Bool {
        switch self {
        case .all: true
        case .started: request.phase != .waiting
        case .holding(let bytes): request.largeResultBytes >= bytes
        }
    }
}
