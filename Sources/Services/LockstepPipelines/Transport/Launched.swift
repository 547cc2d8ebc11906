/// The identity of a worker that a launcher has started.
package struct Launched: Sendable, Hashable, Codable {
    let launcher: UInt64
    let process: Int32

    package init(by launcher: UInt64, process: Int32) {
        self.launcher = launcher
        self.process = process
    }
}
