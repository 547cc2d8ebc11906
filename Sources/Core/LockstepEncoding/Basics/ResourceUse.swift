/// The fill of a queue, a buffer or a table that has a limit.
@_documentation(visibility: internal)
public struct ResourceUse: Sendable {
    /// The values of the label `resource`. A name that begins with `kept_` is a history, which drops its oldest entry: the
    /// page and the alert rules recognize it by this prefix.
    public enum Kind: String, CaseIterable, Sendable {
        case ring = "ring_bytes"
        case backlog = "backlog_bytes"
        case transferBacklog = "transfer_backlog_bytes"
        case unapplied = "unapplied_bytes"
        case parts = "part_bytes"
        case timers, outbox, groups, members, descriptors
        case clientSessions = "client_sessions"
        case clientConnections = "client_connections"
        case clientRequests = "client_requests"
        case clientWatches = "client_watches"
        case clientUnsent = "client_unsent_bytes"
        case nodeConnections = "node_connections"
        case nodeUnsent = "node_unsent_bytes"
        case nodeUnread = "node_unread_bytes"
        case linkUnsent = "link_unsent_bytes"
        case waitingCalls = "waiting_calls"
        case memberCalls = "member_calls"
        case logLines = "log_lines"
        case region = "region_bytes"
        case memory = "memory_bytes"
        case disk = "disk_bytes"
        case diskReserve = "disk_reserve_bytes"
        case unreadViews = "unread_views"
        case commandConnections = "command_connections"
        case monitoringConnections = "monitoring_connections"
        case transferChunks = "transfer_chunks"
        case skippedUpdates = "skipped_updates"
        case sessionResults = "session_result_bytes"
        case keptChanges = "kept_changes"
        case keptChangeBytes = "kept_change_bytes"
        case keptOutcomes = "kept_outcome_views"
        case keptReplicas = "kept_past_replicas"
        case keptBuffers = "kept_buffer_bytes"
    }

    /// The resource. `docs/operating/limits.md` says what happens when each kind is full.
    public let kind: Kind
    /// The amount in use: bytes if the name of the kind ends in `_bytes`, and otherwise a count.
    public let used: Int
    /// The largest amount, in the unit of ``used``.
    public let limit: Int
    /// The group that owns the resource; nil if the node does.
    public let group: String?

    package init(_ kind: Kind, _ used: Int, of limit: Int, group: String? = nil) {
        self.kind = kind
        self.used = used
        self.limit = limit
        self.group = group
    }

    package var fraction: Double { Double(used) / Double(max(limit, 1)) }
}

extension [ResourceUse] {
    /// Adds a resource, unless the list has one of its kind that is as full. A fuller resource replaces the listed one.
    package mutating func keepFullest(_ use: ResourceUse, of group: String?) {
        let index = indices.first { self[$0].kind == use.kind }
        if let index, self[index].fraction >= use.fraction { return }
        let use = ResourceUse(use.kind, use.used, of: use.limit, group: group)
        if let index { self[index] = use } else { append(use) }
    }
}
