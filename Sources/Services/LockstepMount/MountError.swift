/// The reason why a directory cannot be mounted, in sentences.
package struct MountError: Error, CustomStringConvertible {
    package let description: String
    /// True if this host or this process cannot mount any directory.
    package var isUnavailable = false
}
