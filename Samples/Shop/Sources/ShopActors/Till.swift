import Foundation
import LockstepShards

/// The shop's revenue. The shop has only one till, so this actor has no key.
@Replicated
package distributed actor Till {
    private var received: Decimal = 0

    package init(actorSystem: LockstepSystem) { self.actorSystem = actorSystem }

    distributed func add(_ amount: Decimal) { received += amount }

    @Query package distributed func revenue() -> Decimal { received }
}
