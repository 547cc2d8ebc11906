import Testing

@testable import Lockstep

@Suite("Exit codes")
struct ExitCodeTests {
    /// The numbers of sysexits.h, which supervisors are configured with: they never change.
    @Test(
        "An error maps to its fixed exit code from sysexits.h",
        arguments: [
            (LockstepError.Code.excluded, Int32(75)), (.notMember, 75), (.joinTimedOut, 75), (.outcomeUnknown, 75),
            (.invalidConfiguration, 78), (.nameTaken, 78), (.incompatible, 78), (.schemaMismatch, 78),
            (.groupSuspended, 75), (.timedOut, 75),
            (.unsupportedHost, 69), (.stateLost, 65), (.corruptMemory, 70), (.queryChangedState, 70),
        ])
    func errorMapsToItsExitCode(code: LockstepError.Code, exitCode: Int32) {
        var error = LockstepError(code, "")
        #expect(error.exitCode == exitCode)
        error.isFinal = true
        #expect(error.exitCode == exitCode, "a new process gets over the end of a node")
    }
}
