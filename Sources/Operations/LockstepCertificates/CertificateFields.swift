import Glibc
import SwiftASN1

/// The fields of a certificate (RFC 5280). They can be trusted once an authority's signature was checked.
package struct CertificateFields: Sendable {
    /// The validity period, in seconds since 1970.
    package let validFrom, validUntil: Int
    /// The encoded names of the signer and of the owner.
    package let issuer, subject: ArraySlice<UInt8>
    package let organization: String?
    package let name: String?
    /// True if its key may sign other certificates.
    package let isAuthority: Bool
    /// The URIs among the alternative names.
    package let uris: [String]

    private static let organizationKind: ASN1ObjectIdentifier = [2, 5, 4, 10]
    private static let nameKind: ASN1ObjectIdentifier = [2, 5, 4, 3]
    private static let alternativeNamesKind: ASN1ObjectIdentifier = [2, 5, 29, 17]
    private static let basicConstraintsKind: ASN1ObjectIdentifier = [2, 5, 29, 19]

    /// Reads a certificate in DER.
    ///
    /// - Throws: If the bytes are not a certificate.
    package init(_ bytes: [UInt8]) throws {
        guard let body = try Self.children(of: DER.parse(bytes)).first else { throw Self.flaw("it is empty") }
        var fields = try Self.children(of: body)[...]
        if fields.first?.identifier == .init(tagWithNumber: 0, tagClass: .contextSpecific) { fields.removeFirst() }
        // The serial number and the algorithm come first.
        fields = fields.dropFirst(2)
        guard let issuer = fields.popFirst(), let validity = fields.popFirst(), let subject = fields.popFirst() else {
            throw Self.flaw("it is short")
        }
        self.issuer = issuer.encodedBytes
        self.subject = subject.encodedBytes
        let times = try Self.children(of: validity).map(Self.seconds)
        guard times.count == 2 else { throw Self.flaw("it has no validity") }
        validFrom = times[0]
        validUntil = times[1]

        var texts: [ASN1ObjectIdentifier: String] = [:]
        for attribute in try Self.children(of: subject).flatMap(Self.children) {
            let parts = try Self.children(of: attribute)
            guard parts.count == 2, case .primitive(let text) = parts[1].content else { continue }
            texts[try ASN1ObjectIdentifier(derEncoded: parts[0])] = String(validating: text, as: UTF8.self)
        }
        organization = texts[Self.organizationKind]
        name = texts[Self.nameKind]

        let extensions = try Self.extensions(among: fields)
        // The first field of the basic constraints marks an authority.
        isAuthority =
            try extensions[Self.basicConstraintsKind].map { value in
                try Self.children(of: value).first.map { try Bool(derEncoded: $0) } ?? false
            } ?? false
        let uriTag = ASN1Identifier(tagWithNumber: 6, tagClass: .contextSpecific)
        uris =
            try extensions[Self.alternativeNamesKind].map { value in
                try Self.children(of: value).compactMap { name in
                    guard name.identifier == uriTag, case .primitive(let text) = name.content else { return nil }
                    return String(validating: text, as: UTF8.self)
                }
            } ?? []
    }

    private static func extensions(among fields: ArraySlice<ASN1Node>) throws -> [ASN1ObjectIdentifier: ASN1Node] {
        let tag = ASN1Identifier(tagWithNumber: 3, tagClass: .contextSpecific)
        guard let tagged = fields.first(where: { $0.identifier == tag }), let list = try children(of: tagged).first
        else {
            return [:]
        }
        var values: [ASN1ObjectIdentifier: ASN1Node] = [:]
        for field in try children(of: list) {
            let parts = try children(of: field)
            guard let kind = parts.first, let value = parts.last else { continue }
            values[try ASN1ObjectIdentifier(derEncoded: kind)] = try DER.parse(ASN1OctetString(derEncoded: value).bytes)
        }
        return values
    }

    private static func children(of node: ASN1Node) throws -> [ASN1Node] {
        guard case .constructed(let children) = node.content else { throw flaw("it lacks a part") }
        return Array(children)
    }

    private static func seconds(of node: ASN1Node) throws -> Int {
        if node.identifier == .utcTime {
            let time = try UTCTime(derEncoded: node)
            return seconds([time.year, time.month, time.day, time.hours, time.minutes, time.seconds])
        }
        let time = try GeneralizedTime(derEncoded: node)
        return seconds([time.year, time.month, time.day, time.hours, time.minutes, time.seconds])
    }

    /// The seconds since 1970 of a year, month, day, hour, minute and second.
    private static func seconds(_ fields: [Int]) -> Int {
        let fields = fields.map(Int32.init)
        var time = tm()
        time.tm_year = fields[0] - 1900
        time.tm_mon = fields[1] - 1
        time.tm_mday = fields[2]
        time.tm_hour = fields[3]
        time.tm_min = fields[4]
        time.tm_sec = fields[5]
        return timegm(&time)
    }

    private static func flaw(_ sentence: String) -> CertificateProblem {
        CertificateProblem("This is no certificate: \(sentence).")
    }
}
