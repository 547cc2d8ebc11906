extension String {
    /// Returns true if a guess is this password, which is never so for an empty password. The time of the comparison depends on the
    /// length of the guess alone.
    @_spi(Services)
    public func isPassword(guessedAs guess: some Collection<UInt8>) -> Bool {
        let expected = Array(utf8)
        guard !expected.isEmpty else { return false }
        return guess.enumerated().reduce(guess.count ^ expected.count) {
            $0 | Int($1.element ^ expected[$1.offset % expected.count])
        } == 0
    }
}
