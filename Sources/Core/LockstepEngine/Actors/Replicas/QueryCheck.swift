#if DEBUG
    import LockstepFabric
    import Logging
    import Synchronization

    /// The choice of the queries that are checked for changes of the state.
    ///
    /// Where the state is small it is hashed before and after the query, and a query that changed it is refused. Each
    /// method is checked the first 64 times, so that a test has the same result in every run, and then for a hundredth
    /// of the time. A large state is hashed on another thread, also for a hundredth of the time, and the log reports
    /// any change.
    struct QueryCheck {
        private static let firstTimes = 64
        /// The number of calls, by method number.
        private var counts: [UInt32: Int] = [:]
        /// The time at which the last check began.
        private var began: Int64 = 0
        /// The earliest time for the next check.
        private var next = Int64.min
        let ofLargeStates = LargeStateChecks()

        /// True if this call of a method is to be checked.
        mutating func isDue(_ method: UInt32, at time: Int64 = now()) -> Bool {
            let count = counts[method, default: 0]
            counts[method] = count + 1
            began = time
            return count < Self.firstTimes || time >= next
        }

        /// Notes the end of the check that was due last.
        mutating func end(at time: Int64 = now()) { next = time + 99 * (time - began) }
    }

    /// The hash of the state before a method that must not change it, if the state is checked.
    enum CheckedState {
        case small(UInt64)
        case large(@Sendable () -> StateHasher)
        case unchecked
    }

    /// The checks of one replica whose state is large, one at a time.
    final class LargeStateChecks: Sendable {
        /// The earliest time at which the next check may begin.
        private let next = Atomic<Int64>(.min)

        /// Returns true if a check may begin. The caller must then end that check.
        func begin() -> Bool {
            guard next.load(ordering: .relaxed) <= now() else { return false }
            next.store(.max, ordering: .relaxed)
            return true
        }

        /// Calls a closure on another thread if two hashes differ.
        func end(
            _ before: @escaping @Sendable () -> StateHasher, _ after: @escaping @Sendable () -> StateHasher,
            ifChanged: @escaping @Sendable () -> Void
        ) {
            BlockingThread.run(named: "lockstep-hash") { [self] in
                let start = now()
                if before().finalize() != after().finalize() { ifChanged() }
                next.store(now() + 99 * (now() - start), ordering: .relaxed)
            }
        }
    }

    extension QueryCheck {
        /// Hashes or captures the state before a method that must not change it.
        func state<Actor: ReplicatedActor>(of actor: isolated Actor) -> CheckedState {
            let hasher = InstanceState<Actor>.hash(of: actor, isQuick: true)
            if !hasher.isFull { return .small(hasher.finalize()) }
            return ofLargeStates.begin() ? .large(InstanceState<Actor>.captureHash(of: actor)) : .unchecked
        }

        /// Finds out whether a method has changed the state, which the other replicas would not know of. Returns an error if the
        /// state is small and has changed.
        func change<Actor: ReplicatedActor>(
            of before: CheckedState, by method: UInt32, _ kind: ActorSchema.Method.Kind, on actor: isolated Actor,
            _ logger: Logger
        ) -> LockstepError? {
            let group = actor.actorSystem.group
            switch before {
            case .small(let hash):
                let hasher = InstanceState<Actor>.hash(of: actor, isQuick: true)
                guard hasher.isFull || hasher.finalize() != hash else { return nil }
                let error = Self.changedState(Actor.cachedSchema.name(ofMethod: method), kind, of: group)
                logger.error("\(error.message)")
                return error
            case .large(let hash):
                let name = Actor.cachedSchema.name(ofMethod: method)
                ofLargeStates.end(hash, InstanceState<Actor>.captureHash(of: actor)) {
                    logger.error("\(Self.changedState(name, kind, of: group).message)")
                }
                return nil
            case .unchecked:
                return nil
            }
        }

        /// Returns the error for a method that ran on one replica and changed the replicated state.
        private static func changedState(
            _ method: String, _ kind: ActorSchema.Method.Kind, of group: GroupID
        ) -> LockstepError {
            let (name, mark) = kind == .direct ? ("direct method", "@Direct") : ("query", "@Query")
            return LockstepError(
                .queryChangedState,
                """
                The \(name) "\(method)" of the group "\(group)" changed the state of this node's \
                replica, which now differs from the others. Remove \(mark), or let the method change only @Local \
                properties.
                """
            )
        }
    }
#endif
