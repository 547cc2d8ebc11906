import SwiftSyntax

/// A library name in an expression, and its use there.
struct ForeignName {
    let token: TokenSyntax
    /// The call whose callee is the name itself, if it is called.
    let call: FunctionCallExprSyntax?
    /// The member that is asked for, if there is one.
    let member: String?

    var name: String { token.text }

    /// Reads the name if it stands alone or after the name of a module.
    init?(_ reference: DeclReferenceExprSyntax) {
        var outer = Syntax(reference)
        if let access = reference.parent?.as(MemberAccessExprSyntax.self), access.declName.id == reference.id {
            guard let module = access.base?.typeName, Self.modules.contains(module) else { return nil }
            outer = Syntax(access)
        }
        if let generic = outer.parent?.as(GenericSpecializationExprSyntax.self) { outer = Syntax(generic) }
        token = reference.baseName
        let access = outer.parent?.as(MemberAccessExprSyntax.self)
        member = access?.base?.id == outer.as(ExprSyntax.self)?.id ? access?.declName.baseName.text : nil
        let call = outer.parent?.as(FunctionCallExprSyntax.self)
        self.call = call?.calledExpression.id == outer.as(ExprSyntax.self)?.id ? call : nil
    }

    /// The mistake of using the name in an update, if any.
    var diagnostic: MacroDiagnostic? {
        concurrencyDiagnostic ?? clockDiagnostic ?? chanceDiagnostic ?? machineDiagnostic
    }

    /// The mistake of using the name that applies even in a query, if any.
    var concurrencyDiagnostic: MacroDiagnostic? {
        switch name {
        case "Task": isTaskOfTheLanguage ? .concurrent(token) : nil
        case _ where Self.taskGroups.contains(name) && call != nil: .concurrent(token)
        case "DispatchQueue", "OperationQueue": .concurrent(token)
        case "Thread": Self.threadMembers.contains(member ?? "") ? .concurrent(token) : nil
        default: nil
        }
    }

    private var clockDiagnostic: MacroDiagnostic? {
        switch name {
        case "Date": isMadeWithoutArguments || member == "now" || label == "timeIntervalSinceNow" ? clock : nil
        case "Timestamp": member == "present" ? clock : nil
        case "LocalClock", "ContinuousClock", "SuspendingClock", "DispatchTime", "DispatchWallTime": clock
        case _ where Self.clockFunctions.contains(name) && isCalledLikeC: clock
        default: nil
        }
    }

    private var chanceDiagnostic: MacroDiagnostic? {
        switch name {
        case "UUID": isMadeWithoutArguments ? .uuid(token, isPlain: isPlain) : nil
        case "SystemRandomNumberGenerator": .randomness(token)
        case _ where Self.randomFunctions.contains(name) && isCalledLikeC: .randomness(token)
        case "Hasher", "ObjectIdentifier": call == nil ? nil : .hash(token)
        default: nil
        }
    }

    private var machineDiagnostic: MacroDiagnostic? {
        switch name {
        case _ where Self.locks.contains(name): .lock(token)
        case _ where Self.machineTypes.contains(name): .machine(token)
        case _ where Self.machineFunctions.contains(name) && isCalledLikeC: .machine(token)
        case "Calendar", "Locale", "TimeZone":
            ["autoupdatingCurrent", "current"].contains(member) ? .machine(token) : nil
        default: nil
        }
    }

    private var clock: MacroDiagnostic { .clock(token) }

    private var label: String? { call?.arguments.first?.label?.text }

    /// True if no module stands before the name.
    private var isPlain: Bool { call?.calledExpression.typeName == name }

    private var isMadeWithoutArguments: Bool {
        call.map { $0.arguments.isEmpty && $0.trailingClosure == nil } ?? false
    }

    /// True if the call has no labels; a user's function with the name of a C function is likely to have some.
    private var isCalledLikeC: Bool { call?.arguments.allSatisfy { $0.label == nil } ?? false }

    /// True if the name is used like Swift's `Task`; a user's type may have that name too.
    private var isTaskOfTheLanguage: Bool {
        if let member { return Self.taskMembers.contains(member) }
        guard let call else { return false }
        let labels = call.arguments.compactMap(\.label?.text)
        return call.arguments.isEmpty && call.trailingClosure != nil || labels.contains(where: Self.taskLabels.contains)
    }
}

// MARK: - The names

extension ForeignName {
    private static let modules: Set = [
        "Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Swift", "Synchronization", "_Concurrency",
    ]
    private static let taskMembers: Set = [
        "checkCancellation", "currentPriority", "detached", "immediate", "isCancelled", "sleep", "yield",
    ]
    private static let taskLabels: Set = ["executorPreference", "operation", "priority"]
    private static let taskGroups: Set = [
        "withCheckedContinuation", "withCheckedThrowingContinuation", "withDiscardingTaskGroup", "withTaskGroup",
        "withThrowingDiscardingTaskGroup", "withThrowingTaskGroup", "withUnsafeCurrentTask",
    ]
    private static let threadMembers: Set = ["current", "detachNewThread", "isMainThread", "main", "sleep"]
    private static let clockFunctions: Set = [
        "CFAbsoluteTimeGetCurrent", "clock", "clock_gettime", "gettimeofday", "mach_absolute_time", "time",
    ]
    private static let randomFunctions: Set = [
        "arc4random", "arc4random_uniform", "drand48", "getrandom", "rand", "random",
    ]
    private static let locks: Set = [
        "DispatchGroup", "DispatchSemaphore", "Mutex", "NSCondition", "NSLock", "NSRecursiveLock",
    ]
    private static let machineTypes: Set = [
        "CommandLine", "FileHandle", "FileManager", "ProcessInfo", "URLSession", "UserDefaults",
    ]
    private static let machineFunctions: Set = ["fopen", "getenv", "gethostname", "getpid", "setenv"]
}
