import ArgumentParser
import Lockstep

extension ValidationError {
    static func check(clusterName name: String) throws { try check(name, of: "--cluster") }

    static func check(nodeName name: String) throws { try check(name, of: "--name") }

    /// Throws unless a name is valid both in a configuration and for a folder.
    static func check(_ name: String, of option: String) throws {
        guard NodeConfiguration.isName(name), ![".", ".."].contains(name) else {
            throw ValidationError(
                "\(option) must be 1 to 64 of the characters A-Z a-z 0-9 . _ - and is \"\(name)\".")
        }
    }
}
