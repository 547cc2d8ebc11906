import LockstepStore

// `FUNCTION`. The libraries are part of the settings, so that every shard has them.
extension Session {
    func manageFunctions(_ arguments: inout Arguments) async throws {
        await server.settings.refresh()
        let libraries = server.settings.current.libraries
        let action = arguments.option()
        switch action {
        case "LIST": try list(libraries, &arguments)
        case "DUMP": reply.string(DumpWriter.payload(of: libraries))
        case "KILL": throw CommandError(code: "NOTBUSY", "No scripts in execution right now.")
        case "STATS":
            reply.map(2)
            reply.field("running_script", number: nil)
            reply.string("engines")
            reply.map(1)
            reply.string("LUA")
            reply.map(2)
            reply.field("libraries_count", number: libraries.count)
            reply.field("functions_count", number: libraries.reduce(0) { $0 + $1.functions.count })
        default:
            // A library may run for seconds.
            let change = try await Task.detached { [words = arguments.all] in try LibraryChange(words) }.value
            try await server.settings.change { [isCluster = server.isCluster] settings in
                guard settings.importer == nil else { throw CommandError.importRunning }
                // A cluster client sends the command to every node, and all nodes share their libraries.
                if isCluster, change.isApplied(to: settings.libraries) { return }
                try change.apply(to: &settings.libraries)
            }
            if action == "LOAD" { reply.string(change.added[0].name) } else { reply.ok() }
        }
    }

    private func list(_ libraries: [FunctionLibrary], _ arguments: inout Arguments) throws {
        var withCode = false
        var pattern: Glob?
        while !arguments.isEmpty {
            if !withCode, arguments.accept("WITHCODE") {
                withCode = true
            } else if pattern == nil, arguments.accept("LIBRARYNAME") {
                guard !arguments.isEmpty else { throw CommandError("library name argument was not given") }
                pattern = Glob(try arguments.next())
            } else {
                throw CommandError("Unknown argument \(try arguments.next().excerpt)")
            }
        }
        let chosen = libraries.filter { pattern?.matches($0.name) != false }
        reply.array(chosen.count)
        for library in chosen {
            reply.map(withCode ? 4 : 3)
            reply.field("library_name", library.name)
            reply.field("engine", "LUA")
            reply.string("functions")
            reply.array(library.functions.count)
            for function in library.functions {
                reply.map(3)
                reply.field("name", function.name)
                reply.string("description")
                reply.string(function.description)
                reply.string("flags")
                reply.strings(function.flags)
            }
            if withCode { reply.field("library_code", library.source) }
        }
    }
}
