import Foundation
import LockstepTestSupport
import LockstepTesting
import Testing

@Suite("A directory of an older format", .timeLimit(.minutes(3)))
struct OlderFormatTests {
    @Test(
        "No command takes it for a new directory",
        arguments: [
            (["store", "--nodes", "3", "--data"], "."),
            (["store", "--nodes", "3", "--data"], "node-2"),
            (["store", "--data"], "restored"),
            (["mirror", "run", "--from", "127.0.0.1:1", "--to"], "."),
        ])
    func refusal(command: [String], subfolder: String) async throws {
        let folder = try TemporaryFolder()
        try makeDataDirectory(ofFormat: 4, at: "\(folder.path)/\(subfolder)")
        let before = try FileManager.default.subpathsOfDirectory(atPath: folder.path)

        let run = try await CommandRun(command + [folder.path])
        #expect(run.status == .code(78))
        #expect(run.text.contains("older format 4"), "\(run.text)")
        #expect(try FileManager.default.subpathsOfDirectory(atPath: folder.path) == before)
    }
}
