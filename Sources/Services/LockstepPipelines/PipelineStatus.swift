/// The state of a pipeline, as the dispatcher has last reported it. Rates and times are those of the last second.
public struct PipelineStatus: Sendable, Hashable, Codable {
    /// The state of one stage.
    public struct Stage: Sendable, Hashable, Codable {
        /// The stage's name.
        public let name: String
        /// The names of the stages whose results this stage takes.
        public let after: [String]
        /// The requests that the stage has run, in a second.
        public let rate: Double
        /// The number of requests in the stage's queue.
        public let waiting: Int
        /// The mean number of requests in a batch.
        public let batchSize: Double
        /// The mean time that a request has waited in the queue.
        public let wait: Duration
        /// The mean time of a batch.
        public let batchTime: Duration
        /// The number of connected workers that may run at a time.
        public let active: Int
        /// The number of further connected workers.
        public let standby: Int
        /// The number of workers that the pool wants. A program that starts workers by itself can follow this number.
        public let wanted: Int
    }

    /// The pipeline's name.
    public let name: String
    /// The version that gets the new requests. All figures are those of this version.
    public let version: String
    /// The stages, each after those whose results it takes.
    public let stages: [Stage]
    /// The results in a second.
    public let rate: Double
    /// The median of the time from a request's arrival at the dispatcher to its result.
    public let p50: Duration
    /// The 95th percentile of the time from a request's arrival at the dispatcher to its result.
    public let p95: Duration
    /// The number of results since the present dispatcher has begun.
    public let results: Int
    /// The number of errors since then, by their codes.
    public let errors: [PipelineError.Code: Int]
}
