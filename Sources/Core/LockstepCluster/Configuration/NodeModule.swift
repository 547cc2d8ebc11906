/// The code with which a module above the runtime serves a setting of a node, such as ``NodeConfiguration/monitoring``.
///
/// Only that module can create the setting, so a program that has the setting has the code too.
package struct NodeModule: Sendable, Hashable {
    /// The module's server. Its protocol names types of a running node, which this layer does not know.
    package let server: any Sendable

    package init(_ server: any Sendable) { self.server = server }

    /// Returns true, because a setting has only one module.
    package static func == (one: NodeModule, other: NodeModule) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
