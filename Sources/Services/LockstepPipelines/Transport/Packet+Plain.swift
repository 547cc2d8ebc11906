import Lockstep

/// The packets on the path of a request, if all their values are small, as plain messages of ``Channels``.
///
/// The form is the mark, a kind, a count of numbers, the numbers, and then each value after its size. Counts, numbers and sizes have
/// eight bytes, the lowest first.
extension Packet {
    private enum Kind: UInt8 { case submit, answers, batch, results }

    /// Nil if the packet has no plain form.
    var plain: [UInt8]? {
        let kind: Kind
        let numbers: [UInt64]
        switch message {
        case .submit(let request, let timeout):
            kind = .submit
            numbers = [request, UInt64(bitPattern: timeout)]
        case .answers(let requests):
            kind = .answers
            numbers = requests
        case .batch(isSuspect: false, let mayKeep, let plain):
            kind = .batch
            numbers = [mayKeep ? 1 : 0] + plain
        case .results(let ticket):
            kind = .results
            numbers = [ticket]
        default: return nil
        }
        var size = 2 + 8 * (1 + numbers.count + values.count)
        for value in values { if case .bytes(let bytes) = value { size += bytes.count } else { return nil } }
        guard size <= Channels.messageBytesMax else { return nil }

        var form: [UInt8] = []
        func append(_ number: UInt64) { for place in 0..<8 { form.append(UInt8(number >> (8 * place) & 0xff)) } }
        form.reserveCapacity(size)
        form.append(Channels.plainMark)
        form.append(kind.rawValue)
        append(UInt64(numbers.count))
        for number in numbers { append(number) }
        for case .bytes(let bytes) in values {
            append(UInt64(bytes.count))
            form += bytes
        }
        return form
    }

    /// Reads untrusted bytes that begin with the mark.
    init(plain form: [UInt8]) throws {
        var end = 2
        func take(_ count: UInt64) throws -> Range<Int> {
            guard count <= form.count - end else { throw PipelineError.misplaced }
            end += Int(count)
            return end - Int(count)..<end
        }
        func number() throws -> UInt64 { try take(8).reduce(0) { $0 >> 8 | UInt64(form[$1]) << 56 } }

        var numbers = [UInt64]()
        var values = [Value]()
        for _ in try 0..<number() { numbers.append(try number()) }
        while end < form.count { values.append(.bytes(Array(form[try take(number())]))) }
        let message: Message =
            switch (Kind(rawValue: form[1]), numbers.count) {
            case (.submit, 2): .submit(numbers[0], Int64(bitPattern: numbers[1]))
            case (.answers, _): .answers(numbers)
            case (.batch, 1...): .batch(isSuspect: false, mayKeep: numbers[0] == 1, plain: Array(numbers[1...]))
            case (.results, 1): .results(numbers[0])
            default: throw PipelineError.misplaced
            }
        self.init(message, values)
    }
}
