import Lockstep

/// The type, the permissions and the owner of a file that is to be created.
@Wire
package struct NewFile: Codable, Sendable {
    package let mode: UInt32
    package let user: UInt32
    package let group: UInt32

    package init(mode: UInt32, user: UInt32, group: UInt32) {
        self.mode = mode
        self.user = user
        self.group = group
    }
}
