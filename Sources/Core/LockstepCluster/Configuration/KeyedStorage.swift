extension GroupOptions {
    /// A place for the entries of keyed maps.
    public struct KeyedStorage: Sendable, Hashable {
        /// Nil for the memory.
        package let module: NodeModule?

        package init(_ module: NodeModule?) { self.module = module }

        /// All entries are in memory.
        public static let memory = KeyedStorage(nil)
    }
}
