import Glibc
import LockstepConsole
import LockstepProcessCluster

/// The entry point of the demo, and of the member processes that the demo starts.
@main
enum Program {
    static func main() async {
        let words = CommandLine.arguments.dropFirst()
        do {
            // Members are not subcommands, because a parent command would take options such as `--seconds` for its own.
            switch words.first {
            case DemoMember.command: try await DemoMember(words.dropFirst()).run()
            case WorkerProgram.command: try await WorkerProgram(words.dropFirst()).run()
            default: await DemoCommand.runAndExit()
            }
        } catch let exit as ProgramExit {
            Glibc.exit(exit.code)
        } catch {
            Terminal.writeError("\(error)")
            Glibc.exit(EXIT_FAILURE)
        }
    }
}
