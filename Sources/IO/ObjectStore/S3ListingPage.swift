internal import Bytes
internal import Model
internal import Ports

/// The response to ListObjectsV2.
struct S3ListingPage {
    private static let entities: [Substring: Unicode.Scalar] = [
        "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'",
    ]

    /// The objects, without the empty objects that some tools create to represent folders.
    private(set) var objects: [ObjectSummary] = []
    let isTruncated: Bool
    private(set) var continuationToken: String?

    /// Returns nil unless `body` is a complete listing, because a caller may conclude that an omitted object is absent.
    init?(_ body: SharedBytes) {
        var fields: [String: String] = [:]
        var isComplete = false
        for element in body.array.split(separator: UInt8(ascii: "<")) {
            let name = element.prefix { $0 != UInt8(ascii: ">") }
            switch String(decoding: name, as: UTF8.self) {
            case "/ListBucketResult": isComplete = true
            case "/Contents":
                guard let key = fields.removeValue(forKey: "Key").flatMap(Self.unescape),
                    let size = fields.removeValue(forKey: "Size").flatMap({ Int64($0) }), size >= 0,
                    let time = fields.removeValue(forKey: "LastModified").flatMap(parseAWSTime)
                else { return nil }
                guard key.utf8.last != UInt8(ascii: "/") else { continue }
                objects.append(ObjectSummary(key: key, size: size, modificationTime: time))
            case let other:
                fields[other] = String(decoding: element.dropFirst(name.count + 1), as: UTF8.self)
            }
        }
        guard isComplete, let isTruncated = fields["IsTruncated"].flatMap({ Bool($0) }) else {
            return nil
        }
        self.isTruncated = isTruncated
        continuationToken = fields["NextContinuationToken"].flatMap(Self.unescape)
    }

    /// Replaces XML's entity and character references. Returns nil if a reference is malformed.
    static func unescape(_ text: String) -> String? {
        let pieces = text.utf8.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
        var result = String(Substring(pieces[0]))
        for piece in pieces.dropFirst() {
            guard let end = piece.firstIndex(of: UInt8(ascii: ";")) else { return nil }
            let name = Substring(piece[..<end])
            let code =
                name.hasPrefix("#x")
                ? UInt32(name.dropFirst(2), radix: 16)
                : name.hasPrefix("#") ? UInt32(name.dropFirst()) : nil
            guard let scalar = entities[name] ?? code.flatMap({ Unicode.Scalar($0) }) else {
                return nil
            }
            result.unicodeScalars.append(scalar)
            result += Substring(piece[end...].dropFirst())
        }
        return result
    }
}
