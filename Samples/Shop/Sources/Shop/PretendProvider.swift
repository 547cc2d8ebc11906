import Foundation
import ShopActors

/// A stand-in for a payment provider. It declines the card "declined", and writes a file for each other payment.
struct PretendProvider: PaymentProvider {
    func charge(_ payment: Payment) throws {
        guard payment.card != "declined" else { throw CardDeclined() }
        try write(payment, to: "data/charges")
    }

    func refund(_ payment: Payment) throws { try write(payment, to: "data/refunds") }

    /// The idempotency key names the file, so a second attempt adds no file.
    private func write(_ payment: Payment, to path: String) throws {
        let folder = URL(filePath: path)
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let name = payment.id.replacing("/", with: "-")
        try JSONEncoder().encode(payment).write(to: folder.appending(path: "\(name).json"), options: .atomic)
    }
}
