import CLockstep
import Foundation

/// Makes a data directory whose manifest has only a header, with the words checksum, size, format and revision.
package func makeDataDirectory(ofFormat format: UInt64, at path: String) throws {
    let words: [UInt64] = [32, format, 1]
    let header = [UInt64(lockstep_crc32c(0, words, 24))] + words
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    try header.withUnsafeBytes { Data($0) }.write(to: URL(filePath: "\(path)/manifest-a"))
}
