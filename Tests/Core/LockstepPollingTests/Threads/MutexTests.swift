import Foundation
import Testing

@testable import LockstepFixtures

struct MutexTests {
    /// Swift wraps such a closure again at each lock. So its memory and its depth on the stack would grow for as long as a node runs.
    @Test("No mutex holds a closure outside a struct")
    func closures() throws {
        let sources = packageFolder.appending(path: "Sources")
        for path in try FileManager.default.subpathsOfDirectory(atPath: sources.path) where path.hasSuffix(".swift") {
            let text = try String(contentsOf: sources.appending(path: path), encoding: .utf8)
            let declarations = text.components(separatedBy: "Mutex<").dropFirst().map { $0.prefix { $0 != "\n" } }
            #expect(declarations.filter { $0.contains("->") } == [], "\(path)")
        }
    }
}
