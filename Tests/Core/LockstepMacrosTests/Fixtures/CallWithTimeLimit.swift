import Distributed
import Lockstep

@Replicated
distributed actor CallWithTimeLimit {
    private let partner = Handle(named: "partner")

    distributed func ping() { call(partner.within(.seconds(1))).ping() }
    // expected-error @-1 {{'within' applies only to the calls that a task awaits, and the call of an update waits until it has run; remove it, and set a timer to give up after a while}}
}
