import Glibc

/// An error in setting up a fabric, with its remedy.
package struct FabricError: Error, CustomStringConvertible {
    package let description: String
    /// True if the remedy is to change a setting of the node.
    package let isConfiguration: Bool
    /// True if the cause may end by itself, as when a port comes up after a boot.
    package let isTemporary: Bool

    package init(_ description: String, isConfiguration: Bool = false, isTemporary: Bool = false) {
        self.isTemporary = isTemporary
        self.description = description
        self.isConfiguration = isConfiguration
    }

    /// A system call that failed with an error number.
    package static func system(_ what: String, _ code: Int32, mend: String) -> FabricError {
        FabricError("\(what): \(String(cString: strerror(code))). \(mend)")
    }
}
