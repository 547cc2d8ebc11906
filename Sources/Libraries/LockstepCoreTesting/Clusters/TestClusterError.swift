/// A request that a test cluster cannot carry out, such as one that names a node which is not running.
public struct TestClusterError: Error, CustomStringConvertible {
    /// The cause and the fix.
    public let description: String

    package init(_ description: String) { self.description = description }
}
