extension UpdateContext {
    /// A random number generator that returns the same sequence on every replica.
    ///
    /// The numbers suit choices and identifiers, but are not secret: every member can compute them.
    public struct Random: RandomNumberGenerator, Sendable {
        // SplitMix64: Steele, Lea and Flood, Fast Splittable Pseudorandom Number Generators, 2014.
        private var state: UInt64

        /// Creates a generator that returns the same numbers in every process for one seed.
        public init(seed: UInt64) { state = seed }

        /// The next 64 bits.
        public mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            var word = state
            word = (word ^ word >> 30) &* 0xBF58_476D_1CE4_E5B9
            word = (word ^ word >> 27) &* 0x94D0_49BB_1331_11EB
            return word ^ word >> 31
        }
    }
}
