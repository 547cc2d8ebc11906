import LockstepConsole
import LockstepProcessCluster

/// Prints the events of a demonstration, each with the time since its start.
struct DemoTimeline {
    let start = ContinuousClock.now

    func tell(_ sentence: String) {
        let time = ((ContinuousClock.now - start) / .seconds(1)).fixed(1).leftPadded(to: 5)
        Terminal.writeLine("\(time) s  \(sentence)")
    }
}
