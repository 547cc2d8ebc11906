import Foundation
import Testing

@testable import LockstepFixtures

/// `LOCKSTEP_RECORD=1` writes `docs/operating/errors.md` again; read a new message beside its neighbors before you commit it.
struct ErrorPageTests {
    @Test("The page of errors lists every message, and a message for every code")
    func pageIsCurrent() throws {
        let page = try ErrorPage(sources: packageFolder.appending(path: "Sources"))
        let file = packageFolder.appending(path: "docs/operating/errors.md")
        if ProcessInfo.processInfo.environment["LOCKSTEP_RECORD"] == "1" {
            try page.markdown.write(to: file, atomically: true, encoding: .utf8)
        }
        let recorded = try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
        let changes = Array(page.markdown.split(separator: "\n").difference(from: recorded))
        #expect(changes.isEmpty, "docs/operating/errors.md is out of date. Run this test with LOCKSTEP_RECORD=1.")
        let codesWithoutMessage = page.codes.filter { page.messages["LockstepError.\($0)"] == nil }
        #expect(!page.codes.isEmpty)
        #expect(codesWithoutMessage.isEmpty)
    }
}
