import Synchronization

/// The values that pass from one stage to others, while a ``Pipeline`` is built.
public struct Flow<Element>: Sendable {
    let source: FlowSource
}

/// One use of a stage, or the argument of a pipeline.
final class FlowSource: Sendable {
    let function: StageFunction?
    let inputs: [FlowSource]

    init(_ function: StageFunction?, inputs: [FlowSource]) {
        self.function = function
        self.inputs = inputs
    }
}

/// The uses of stages in the closure that builds a pipeline.
final class FlowTrace: Sendable {
    @TaskLocal static var current: FlowTrace?

    let sources = Mutex<[FlowSource]>([])
}
