/// The stages of a pipeline and the flow of values between them, without their functions.
///
/// The values of a request are numbered: first the arguments, and then the result of each stage. The last value is the answer.
package struct Graph: Sendable, Hashable, Codable {
    package struct Stage: Sendable, Hashable, Codable {
        package let name: String
        /// The numbers of the values that the stage takes. A stage with several inputs is a join.
        package let inputs: [Int]
        package var options: StageOptions

        package init(name: String, inputs: [Int], options: StageOptions) {
            self.name = name
            self.inputs = inputs
            self.options = options
        }
    }

    /// The lengths of a name or a version, in bytes. Both appear in errors and in the labels of metrics.
    private static let nameLengths = 1...64
    /// The numbers of arguments of a pipeline, and of inputs of a stage.
    private static let inputCounts = 1...16
    /// The numbers of stages. With the arguments a request has at most 64 values, so one word has a bit for each.
    private static let stageCounts = 1...48

    package let name: String
    /// The identity of the stages' code. A request runs only on workers of one version.
    package let version: String
    /// The nanoseconds since 1970 at which the version was started. Of two versions, the later one gets the requests.
    package var releaseTime: Int64 = 0
    /// A description of the parameters, by which a caller finds the versions that understand its arguments.
    package var signature = ""
    /// The name of the format of the values, such as "pickle". All workers and callers must use the same.
    package let encoding: String
    package let argumentCount: Int
    /// Each stage comes after the stages whose results it takes.
    package var stages: [Stage]

    package init(name: String, version: String, encoding: String, argumentCount: Int, stages: [Stage])
        throws(PipelineError)
    {
        self.name = name
        self.version = version
        self.encoding = encoding
        self.argumentCount = argumentCount
        self.stages = stages
        try check()
    }

    /// Returns the number of a stage's result.
    func result(of stage: Int) -> Int { argumentCount + stage }

    /// Returns true if the graphs differ at most in their options.
    func fits(_ other: Graph) -> Bool {
        (version, signature, encoding, argumentCount) == (
            other.version, other.signature, other.encoding, other.argumentCount
        )
            && stages.elementsEqual(other.stages) { $0.name == $1.name && $0.inputs == $1.inputs }
    }

    static func check(name: String) throws(PipelineError) {
        let hasValidCharacters = name.allSatisfy { $0.isLetter || $0.isNumber || "._-".contains($0) }
        guard nameLengths.contains(name.utf8.count), hasValidCharacters else {
            throw PipelineError(
                .invalid, "The name \"\(name.prefix(80))\" must be 1 to 64 bytes of letters, digits and . _ -")
        }
    }

    /// Throws unless the graph is valid. The dispatcher checks each graph again, because a decoded graph may be anything.
    func check() throws(PipelineError) {
        func require(_ condition: Bool, _ sentence: @autoclosure () -> String) throws(PipelineError) {
            guard condition else { throw PipelineError(.invalid, "The pipeline \"\(name)\" \(sentence())") }
        }
        try Self.check(name: name)
        try require(
            Self.nameLengths.contains(version.utf8.count),
            "has a version of \(version.utf8.count) bytes; the version must have 1 to 64 bytes.")
        try require(
            Self.inputCounts.contains(argumentCount) && Self.stageCounts.contains(stages.count),
            "has \(argumentCount) arguments and \(stages.count) stages; it must have 1 to 16 arguments and 1 to 48 stages."
        )
        for (index, stage) in stages.enumerated() {
            try Self.check(name: stage.name)
            try require(
                !stages[..<index].contains { $0.name == stage.name },
                "has two stages with the name \"\(stage.name)\". Give each stage a name of its own, and use it once.")
            try require(
                Self.inputCounts.contains(stage.inputs.count)
                    && stage.inputs.allSatisfy((0..<result(of: index)).contains),
                "must give the stage \"\(stage.name)\" 1 to 16 inputs, which are its arguments or results of earlier stages."
            )
            try require(
                index == stages.count - 1 || stages.contains { $0.inputs.contains(result(of: index)) },
                "does not use the result of the stage \"\(stage.name)\". Pass that result to a later stage.")
            if let problem = stage.options.problem {
                try require(false, "cannot have the stage \"\(stage.name)\". \(problem)")
            }
        }
    }
}
