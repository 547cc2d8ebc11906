import Distributed
import Lockstep

@Replicated
distributed actor UpdateTask {
    var last = 0

    distributed func later() {
        Task {
            // expected-error @-1 {{'Task' runs outside the order of the updates; do this outside the actor, and send the result with an update, or call another group with 'call(_:)'}}
            try await Task.sleep(for: .seconds(1))
            last += 1
        }
    }
}
