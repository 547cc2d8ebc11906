extension GroupStatus {
    /// The number of further members that may fail at once, whichever they are, while the cluster and all its groups keep serving.
    ///
    /// The number counts hosts that fail or are cut off. A cluster of one host continues with fewer members if their
    /// processes end, because the kernel reports that.
    public struct FailureTolerance: Sendable, Hashable, Codable, CustomStringConvertible {
        /// The number of failures; 0 also if the cluster or a group has stopped already.
        public let failures: Int
        /// A group that tolerates no more than ``failures``; nil if the majority of the voters sets the limit.
        public let limitingGroup: GroupID?

        package init(failures: Int, limitingGroup: GroupID?) {
            self.failures = failures
            self.limitingGroup = limitingGroup
        }

        /// A text form, such as `1 more failure, limited by the group "orders"`.
        public var description: String {
            let count = failures == 0 ? "no more failures" : "\(failures) more failure\(failures == 1 ? "" : "s")"
            return count + (limitingGroup.map { ", limited by the group \"\($0)\"" } ?? "")
        }
    }
}

/// The steps of an operator whose cluster lacks a majority. The safe step comes before the step that may lose updates.
package enum OutageAdvice {
    package static let text = """
        Start the missing nodes or repair the network; the cluster then recovers by itself. Only if the silent members have \
        ended for good, use `lockstep members forget`, which can lose updates.
        """
}
