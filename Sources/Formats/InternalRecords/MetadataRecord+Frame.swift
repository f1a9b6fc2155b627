public import Bytes
public import Wire

/// The framing of metadata records. A record has no key. Its value consists of the frame version, record type and
/// record version, each an unsigned varint, followed by the body.
extension MetadataRecord {
    /// The version of the metadata record frame format. Kafka defines no other version.
    public static let frameVersion: UInt32 = 1

    /// Decodes a framed record. Throws if bytes remain after the body.
    public init(framed: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(framed)
        guard try reader.unsignedVarint() == Self.frameVersion else {
            throw .invalidValue("frame version of a metadata record")
        }
        let type = try Self.int16(&reader, "metadata record type")
        let version = try Self.int16(&reader, "metadata record version")
        try self.init(type: type, version: version, from: &reader)
        try reader.finish()
    }

    private static func int16(
        _ reader: inout ByteReader, _ field: String
    ) throws(DecodeError) -> Int16 {
        guard let value = Int16(exactly: try reader.unsignedVarint()) else {
            throw .invalidValue(field)
        }
        return value
    }

    /// Encodes the framed record at its default version.
    public func framed() throws(EncodeError) -> SharedBytes {
        try framed(version: defaultVersion)
    }

    /// Encodes the framed record at `version`.
    public func framed(version: Int16) throws(EncodeError) -> SharedBytes {
        guard validVersions.contains(version) else { throw .unsupportedVersion(version) }
        var writer = ByteWriter(capacity: 128)
        writer.unsignedVarint(Self.frameVersion)
        writer.unsignedVarint(UInt32(type))
        writer.unsignedVarint(UInt32(version))
        try encode(to: &writer, version: version)
        return writer.finish()
    }

    /// The record's highest version, which is the one that a cluster at the newest `metadata.version` writes.
    public var defaultVersion: Int16 { validVersions.upperBound }
}
