import Distributed
import Lockstep

@Replicated
distributed actor ObserverWithRollback {
    private var distance = 0 { didSet { precondition(distance >= oldValue) } }
    // expected-error @-1 {{the rollback of a method that throws would run the observer of 'distance'; move its code into the methods}}

    distributed func drive(_ kilometres: Int) throws { distance += kilometres }
}
