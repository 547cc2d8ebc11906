import Foundation
@_spi(Services) import Lockstep
import LockstepTesting
import LockstepWorkflows
import Testing

@Suite("The steps of workflows", .timeLimit(.minutes(2)))
struct WorkflowTests {
    @Test(
        "Calls through handles and references run once and queries keep their results, although the code runs again after each wait"
    )
    func replays() async throws {
        let outside = Outside()
        try await withTravel { input, steps, seats, diary in
            outside.add("run")
            let place = try await seats["a"].reserve(for: steps.id)
            let before = try await diary.all()
            try await diary.note("handle")
            let system = seats.shards.referenceScope.system(LockstepSystem.self)
            try await Diary.resolve(id: "diary", using: system).note("reference")
            _ = try await Seats.resolve(id: seats["b"].actorID, using: system).reserve(for: steps.id)
            let work = try await steps.perform("work") { _ in outside.add("work") > 0 }
            try await steps.sleep(for: .seconds(3600))
            return "\(input) \(place) \(before) \(work) \(try await seats["b"].history())"
        } test: { travel, cluster throws in
            try await travel.workflows["x"].start(5)
            #expect(try await travel.workflows["x"].status { $0.step == "sleep" }.stepCount == 6)
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(try await travel.workflows["x"].result() == #"5 1 [] true ["+x"]"#)
            #expect(try await travel.diary.all() == ["handle", "reference"])
            #expect(try await travel.seats["a"].history() == ["+x"])
            #expect(outside.entries.count { $0 == "work" } == 1 && outside.entries.last == "run")
        }
    }

    @Test("A failed workflow undoes its steps in reverse, and its error keeps its type")
    func undoes() async throws {
        try await withTravel { _, steps, seats, diary in
            for key in ["a", "b", "full", "c"] {
                _ = try await seats[key].reserve(for: steps.id)
                steps.addUndo { try await diary.note(key) }
            }
            return ""
        } test: { travel, _ throws in
            await #expect(throws: IsFull.self) { try await travel.workflows["x"].run(0) }
            #expect(try await travel.diary.all() == ["b", "a"])
            #expect(try await travel.workflows.list(.failed).ids == ["x"])
            #expect(try await travel.workflows.list(.running).ids == [])
        }
    }

    @Test("An undoing that throws is reported, and the other steps are still undone")
    func undoFails() async throws {
        try await withTravel { _, steps, seats, diary in
            steps.addUndo { try await diary.note("undone") }
            steps.addUndo { _ = try await seats["full"].reserve(for: "") }
            throw Declined()
        } test: { travel, _ throws in
            await #expect(throws: WorkflowError.undoFailed(cause: "Declined()", errors: ["IsFull()"])) {
                try await travel.workflows["x"].run(0)
            }
            #expect(try await travel.diary.all() == ["undone"])
        }
    }

    @Test("Outside work is retried with one key until it succeeds, its attempts are used up, or its error is terminal")
    func retries() async throws {
        let outside = Outside()
        try await withTravel { input, steps, _, _ in
            try await steps.perform("charge", attempts: 3, timeout: input == 3 ? .milliseconds(1) : .seconds(60)) {
                key in
                let count = outside.add(key)
                if input == 2 { throw Declined() }
                if input == 3 { try await Task.sleep(for: .seconds(3600)) }
                guard input == 0, count == 3 else { throw Unreachable() }
                return "paid"
            }
        } test: { travel, _ throws in
            #expect(try await travel.workflows["third"].run(0) == "paid")
            #expect(
                await #expect(throws: LockstepError.self) { try await travel.workflows["never"].run(1) }?.message
                    == "Unreachable()")
            await #expect(throws: Declined.self) { try await travel.workflows["declined"].run(2) }
            #expect(
                await #expect(throws: LockstepError.self) { try await travel.workflows["hangs"].run(3) }?.code
                    == .timedOut)
            #expect(Dictionary(grouping: outside.entries) { $0 }.values.map(\.count).sorted() == [1, 3, 3, 3])
        }
    }

    @Test("Signals arrive in their order, before or during the wait, and a wait without a signal ends")
    func signals() async throws {
        try await withTravel { _, steps, _, _ in
            _ = try await steps.receive(Signal<Void>("go"), within: .seconds(Int64.max))
            var received: [String] = []
            while let text = try await steps.receive(approval, within: .seconds(3600)) { received.append(text) }
            return received.joined()
        } test: { travel, cluster throws in
            let workflow = travel.workflows["x"]
            #expect(
                await #expect(throws: LockstepError.self) { try await workflow.send(approval, "") }?.code
                    == .noSuchActor)
            try await workflow.start(0)
            for text in ["a", "b"] { try await workflow.send(approval, text) }
            try await workflow.send(Signal("unexpected"))
            try await workflow.send(Signal("go"))
            try await workflow.status { $0.stepCount == 3 && $0.step == #"signal "approval""# }
            try await workflow.send(approval, "c")
            try await workflow.status { $0.stepCount == 4 && $0.step != nil }
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(try await workflow.result() == "abc")
            #expect(try await workflow.status.unreceivedSignals == ["unexpected"])
            #expect(
                await #expect(throws: LockstepError.self) { try await workflow.send(approval, "") }?.code == .invalid)
        }
    }

    @Test(
        "A cancellation or a time limit ends a sleep, a wait for a signal or the retries, and not the undoing",
        arguments: 0..<3)
    func cancels(wait: Int) async throws {
        try await withTravel { _, steps, _, diary in
            steps.addUndo {
                try await steps.sleep(for: .milliseconds(1))
                try await diary.note(steps.id)
            }
            switch wait {
            case 0: try await steps.sleep(until: .distantFuture)
            case 1: _ = try await steps.receive(approval, within: .seconds(86_400))
            default: try await steps.perform("mail") { _ -> Void in throw Unreachable() }
            }
            return "done"
        } test: { travel, cluster throws in
            try await travel.workflows["x"].start(0)
            try await travel.workflows["x"].status { $0.step != nil }
            try await travel.workflows["x"].cancel()
            await #expect(throws: WorkflowError.cancelled) { try await travel.workflows["x"].result() }
            await #expect(throws: WorkflowError.timeLimitExceeded) {
                try await travel.workflows["y"].run(0, timeLimit: .milliseconds(50))
            }
            #expect(try await travel.diary.all() == ["x", "y"])
        }
    }

    @Test("Work that has begun before a cancellation is recorded and undone")
    func cancelsDuringWork() async throws {
        let outside = Outside()
        try await withTravel { _, steps, seats, diary in
            try await steps.perform("charge") { _ in
                outside.add("charging")
                while outside.entries.count < 2 { try await Task.sleep(for: .milliseconds(1)) }
            }
            steps.addUndo { try await diary.note("refund") }
            return "\(try await seats["a"].reserve(for: steps.id))"
        } test: { travel, _ throws in
            try await travel.workflows["x"].start(0)
            while outside.entries.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            try await travel.workflows["x"].cancel()
            outside.add("cancelled")
            await #expect(throws: WorkflowError.cancelled) { try await travel.workflows["x"].result() }
            #expect(try await travel.diary.all() == ["refund"])
            #expect(try await travel.seats["a"].history() == [])
        }
    }

    @Test("An ID names one workflow until its retention ends, and an update can start a workflow")
    func identity() async throws {
        try await withTravel { input, steps, seats, _ in
            "\(input) \(try await seats["a"].reserve(for: steps.id))"
        } test: { travel, cluster throws in
            let workflow = travel.workflows["x"]
            try await travel.diary.begin("x")
            #expect(try await [workflow.run(7), workflow.run(7)] == ["7 1", "7 1"])
            #expect(await #expect(throws: LockstepError.self) { try await workflow.run(8) }?.code == .invalid)
            try await cluster.advanceClock(by: .seconds(7 * 86_400))
            #expect(try await workflow.run(8) == "8 2")
        }
    }

    @Test("A removal ends the wait for a result, and a wait that times out leaves the workflow running")
    func removes() async throws {
        try await withTravel { _, steps, _, _ in
            try await steps.receive(approval, within: .seconds(3600)) ?? ""
        } test: { travel, _ throws in
            let workflow = travel.workflows["x"]
            #expect(
                await #expect(throws: LockstepError.self) { try await workflow.run(0, within: .milliseconds(20)) }?.code
                    == .timedOut)
            #expect(try await travel.workflows.list(.running).ids == ["x"])
            let result = Task { try await workflow.result() }
            try await workflow.remove()
            #expect(await #expect(throws: LockstepError.self) { try await result.value }?.code == .noSuchActor)
        }
    }

    @Test("A workflow starts its successor once, also if it is replayed afterwards")
    func successor() async throws {
        try await withTravel { input, steps, _, diary in
            try await diary.note(steps.id)
            if input < 2 { try await steps.start(trips, id: "\(input + 1)", input + 1) }
            try await steps.sleep(for: .zero)
            return steps.id
        } test: { travel, _ throws in
            try await travel.workflows["0"].start(0)
            for id in ["0", "1", "2"] { #expect(try await travel.workflows[id].result() == id) }
            #expect(try await travel.diary.all() == ["0", "1", "2"])
        }
    }

    @Test("A workflow awaits other workflows, before or after their ends, and gets their errors")
    func children() async throws {
        try await withTravel { input, steps, seats, _ in
            guard input == 0 else { return "\(try await seats[steps.id].reserve(for: "child"))" }
            for id in ["a", "b", "full"] { try await steps.start(trips, id: id, 1) }
            let results = try await steps.result(of: trips, id: "b") + steps.result(of: trips, id: "a")
            do { return try await steps.result(of: trips, id: "full") } catch is IsFull { return results }
        } test: { travel, _ throws in
            #expect(try await travel.workflows["parent"].run(0) == "11")
        }
    }

    @Test("A workflow whose handle names no hosted actors says so, and can be cancelled")
    func unhostedHandle() async throws {
        try await withTestCluster(of: 1) { cluster in
            let diary = try await cluster["a"].host("diary") { Diary(actorSystem: $0) }
            let workflows = try await cluster["a"].host(Workflow<Seats.KeyHandle, Void>("visits")) { seats, steps in
                steps.addUndo { try await diary.note("undone") }
                try await seats.release(steps.id)
            }
            try await workflows["x"].start(Seats.Sharded(named: "typo")["a"])
            try await workflows["x"].status { $0.problem?.contains("does not host \"typo\"") == true }
            try await workflows["x"].cancel()
            await #expect(throws: WorkflowError.cancelled) { try await workflows["x"].result() }
            #expect(try await diary.all() == ["undone"])
        }
    }

    @Test("A workflow that an earlier release has paused at a patch continues automatically in the later release")
    func pausedByEarlierRelease() async throws {
        let releases = Outside()
        try await withTravel { _, steps, _, diary in
            // The second run is that of a member without the patch.
            if releases.entries.count != 1, try await steps.patched("note") { try await diary.note("patched") }
            try await steps.sleep(for: .seconds(3600))
            return "done"
        } test: { travel, cluster throws in
            let workflow = travel.workflows["x"]
            try await workflow.start(0)
            try await workflow.status { $0.step == "sleep" }
            releases.add("earlier")
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(try await workflow.status { $0.phase == .paused }.problem?.contains("automatically") == true)
            releases.add("later")
            try await cluster.advanceClock(by: .seconds(30))
            #expect(try await workflow.result() == "done")
        }
    }

    @Test("A cancellation just before a patch is replayed alike")
    func cancelsBeforePatch() async throws {
        try await withTravel { _, steps, _, diary in
            steps.addUndo {
                try await steps.sleep(for: .zero)
                try await diary.note("undone")
            }
            do { try await steps.sleep(for: .seconds(3600)) } catch WorkflowError.cancelled {}
            if try await steps.patched("note") { try await diary.note("patched") }
            return ""
        } test: { travel, _ throws in
            try await travel.workflows["x"].start(0)
            try await travel.workflows["x"].status { $0.step != nil }
            try await travel.workflows["x"].cancel()
            await #expect(throws: WorkflowError.cancelled) { try await travel.workflows["x"].result() }
            #expect(try await travel.diary.all() == ["undone"])
        }
    }

    @Test("Code that ends because its task is cancelled undoes nothing")
    func cancelledTask() async throws {
        let outside = Outside()
        try await withTravel { _, steps, _, _ in
            steps.addUndo { try await steps.perform("refund") { _ -> Void in outside.add("refund") } }
            outside.add("begun")
            defer { outside.add("ended") }
            try await Task.sleep(for: .seconds(3600))
            return ""
        } test: { travel, cluster throws in
            try await travel.workflows["x"].start(0)
            while outside.entries.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            try await travel.workflows["x"].remove()
            while outside.entries.count < 2 { try await Task.sleep(for: .milliseconds(1)) }
            try await cluster.advanceClock(by: .zero)
            #expect(outside.entries == ["begun", "ended"])
        }
    }

    @Test("A signal of another type is an error that the workflow can handle")
    func wrongSignal() async throws {
        try await withTravel { _, steps, _, _ in
            try await steps.receive(approval, within: .seconds(3600)) ?? ""
        } test: { travel, _ throws in
            try await travel.workflows["x"].start(0)
            try await travel.workflows["x"].send(Signal<Int>(approval.name), 1)
            #expect(
                await #expect(throws: LockstepError.self) { try await travel.workflows["x"].result() }?.code
                    == .decodingFailed)
        }
    }

    @Test("A journal that is longer than one page is replayed whole")
    func longJournal() async throws {
        try await withTravel { _, steps, _, _ in
            var sum = 0
            for number in 1...6 {
                sum += try await steps.perform("load") { _ in String(repeating: "x", count: 100_000 + number) }.count
            }
            try await steps.sleep(for: .zero)
            return "\(sum)"
        } test: { travel, _ throws in
            #expect(try await travel.workflows["x"].run(0) == "600021")
        }
    }
}

@Suite("Mistakes in workflows", .timeLimit(.minutes(2)))
struct WorkflowMistakeTests {
    private func problem(of body: @escaping Travel.Body) async throws -> String {
        var problem = ""
        try await withTravel(body) { travel, _ in
            try await travel.workflows["x"].start(0)
            let status = try await travel.workflows["x"].status { $0.phase != .running }
            #expect(try await travel.workflows.list(.paused).ids == ["x"], "\(status)")
            problem = status.problem ?? ""
        }
        return problem
    }

    @Test("Code that is not deterministic is paused at its first replay, and the reason names the step")
    func randomArgument() async throws {
        let problem = try await problem { _, steps, seats, diary in
            try await diary.note("begun")
            _ = try await seats["a"].reserve(for: UUID().uuidString)
            try await steps.sleep(for: .zero)
            return ""
        }
        #expect(
            problem.hasPrefix(
                #"Step 2 of the journal is reserve(for:) of "seats", and the code has another key or other arguments."#),
            "\(problem)")
    }

    @Test("Code that ends before its journal does is paused")
    func endsEarly() async throws {
        let outside = Outside()
        let problem = try await problem { _, steps, _, _ in
            if outside.add("run") == 1 { try await steps.sleep(for: .zero) }
            return ""
        }
        #expect(problem.hasPrefix("The code has ended without step 1 of the journal, sleep."), "\(problem)")
    }

    @Test("A recorded result of another type pauses the workflow")
    func otherType() async throws {
        let outside = Outside()
        let problem = try await problem { _, steps, _, _ in
            guard outside.add("run") == 1 else { return try await steps.perform("work") { _ in "text" } }
            _ = try await steps.perform("work") { _ in 1 }
            try await steps.sleep(for: .zero)
            return ""
        }
        #expect(problem.hasPrefix(#"The result of step 1, perform "work", cannot be read as String"#), "\(problem)")
    }

    @Test("Steps that run at the same time pause the workflow")
    func overlap() async throws {
        let outside = Outside()
        let problem = try await problem { _, steps, _, diary in
            async let work: Void = steps.perform("work") { _ in
                outside.add("working")
                try await Task.sleep(for: .seconds(3600))
            }
            while outside.entries.isEmpty { try await Task.yieldUnlessCancelled() }
            try await diary.note("meanwhile")
            try await work
            return ""
        }
        #expect(problem.contains(#"has begun while perform "work" was running"#), "\(problem)")
    }

    @Test("A step inside `perform` pauses the workflow, and is not retried")
    func nestedStep() async throws {
        let problem = try await problem { _, steps, _, _ in
            try await steps.perform("outer") { _ in try await steps.sleep(for: .zero) }
            return ""
        }
        #expect(problem.hasPrefix("The step sleep was begun inside `perform`"), "\(problem)")
    }

    @Test("A loop that ignores the errors of its steps is paused, and does not keep a processor busy")
    func ignoresErrors() async throws {
        let problem = try await problem { _, steps, _, _ in
            while true { try? await steps.sleep(for: .seconds(3600)) }
        }
        #expect(problem.hasPrefix("The code continues in a loop"), "\(problem)")
    }

    @Test("A use of actors that cannot be recorded is refused before it runs, and works inside `perform`")
    func unrecordable() async throws {
        try await withTravel { input, steps, seats, diary in
            switch input {
            case 0: _ = try await diary.pipeline.note("lost")
            case 1: _ = try await seats["a"].pipeline.release("lost")
            case 2: _ = try await seats.count
            case 3: _ = try await diary.watch { try await $0.all() }
            case 4: _ = try await seats["a"].changes
            case 5: try await diary.group.wait { _ in true }
            case 6: try await diary.within(.seconds(30)).note("lost")
            case 7: try await seats["a"].within(.seconds(30)).release("lost")
            default: try await steps.perform("pipeline") { _ in try await diary.pipeline.note("kept").value }
            }
            return ""
        } test: { travel, _ throws in
            for input in 0...7 {
                let error = await #expect(throws: LockstepError.self) {
                    try await travel.workflows["\(input)"].run(input)
                }
                #expect(error?.code == .unsupported, "\(input)")
            }
            _ = try await travel.workflows["x"].run(8)
            #expect(try await travel.diary.all() + travel.seats["a"].history() == ["kept"])
        }
    }
}
