internal import Bytes
internal import ConnectAPI

/// The parsed schemas of JSON envelopes, keyed by the bytes that precede the payload.
struct EnvelopeCache {
    /// The limit on the total size of the keys. The cache is emptied when it reaches this limit.
    private static let bytesMax = 4 << 20
    private static let opening = Array(#"{"schema":{"#.utf8)
    private static let separator = Array(#","payload":"#.utf8)

    private let capacity: Int
    private var schemas: [SharedBytes: Schema] = [:]
    private var byteCount = 0
    private var latest: (prefix: SharedBytes, schema: Schema)?

    init(capacity: Int) { self.capacity = capacity }

    /// Returns the schema and the payload's bytes, or nil unless the record starts with a known envelope.
    mutating func splitCachedEnvelope(_ bytes: [UInt8]) -> (
        schema: Schema, payload: ArraySlice<UInt8>
    )? {
        guard bytes.last == UInt8(ascii: "}") else { return nil }
        if latest.map({ $0.prefix == SharedBytes(bytes.prefix($0.prefix.count)) }) != true {
            guard let prefix = Self.envelopePrefix(of: bytes), let schema = schemas[prefix] else {
                return nil
            }
            latest = (prefix, schema)
        }
        return latest.map { ($0.schema, bytes.dropFirst($0.prefix.count).dropLast()) }
    }

    /// Caches the schema of a valid record. Returns the cached instance, which later records with this schema share.
    mutating func cacheSchema(_ schema: Schema, of bytes: [UInt8]) -> Schema {
        guard let prefix = Self.envelopePrefix(of: bytes) else { return schema }
        if let known = schemas[prefix] { return known }
        if schemas.count >= capacity || byteCount > Self.bytesMax {
            (schemas, byteCount) = ([:], 0)
        }
        schemas[prefix] = schema
        byteCount += prefix.count
        return schema
    }

    /// Returns the envelope's bytes up to the payload. Returns nil unless the record is compact JSON with `schema`
    /// first.
    private static func envelopePrefix(of bytes: [UInt8]) -> SharedBytes? {
        guard bytes.starts(with: opening) else { return nil }
        var (index, depth, isInString) = (opening.count, 1, false)
        while index < bytes.count, depth > 0 {
            switch bytes[index] {
            case UInt8(ascii: "\""): isInString.toggle()
            case UInt8(ascii: "\\"): index += 1
            case UInt8(ascii: "{") where !isInString: depth += 1
            case UInt8(ascii: "}") where !isInString: depth -= 1
            default: break
            }
            index += 1
        }
        guard bytes.dropFirst(index).starts(with: separator) else { return nil }
        return SharedBytes(bytes.prefix(index + separator.count))
    }
}
