/// A moment in the history of a group: after all updates up to a version, or up to a time.
@Wire
package enum PastPoint: Sendable, Hashable, Codable, CustomStringConvertible {
    case version(UInt64)
    case time(Timestamp)

    package var description: String {
        switch self {
        case .version(let version): "version \(version)"
        case .time(let time): "the time \(time)"
        }
    }
}
