import Foundation
import ShopActors

/// A stand-in for a payment provider. It declines the card "declined", and writes a file for each other payment.
enum PretendProvider {
    private static let folder = URL(filePath: "data/charges")

    static func charge(_ payment: Payment) throws -> Bool {
        guard payment.card != "declined" else { return false }
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        // The idempotency key names the file, so a second attempt adds no charge.
        try JSONEncoder().encode(payment).write(to: folder.appending(path: "\(payment.id).json"), options: .atomic)
        return true
    }
}
