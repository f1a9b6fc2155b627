internal import Bytes

/// A value that an upload can return as the custom metadata of its segment (KIP-917). The raw value is its name in
/// `custom.metadata.fields.include`.
public enum CustomMetadataField: String, CaseIterable, Sendable {
    /// The total size in bytes of the segment's objects.
    case remoteSize = "REMOTE_SIZE"
    /// The key prefix at the time of the upload.
    case objectPrefix = "OBJECT_PREFIX"
    /// The key without prefix and suffix.
    case objectKey = "OBJECT_KEY"
}

/// The custom metadata of a segment, which is encoded as the tagged fields of Kafka's protocol.
struct CustomMetadata: Hashable {
    private enum Tag: UInt32 { case remoteSize, objectPrefix, objectKey }

    var remoteSize: Int64?
    var objectPrefix: String?
    var objectKey: String?

    /// Returns the encoded fields, or nil if no field is set.
    func encoded() -> SharedBytes? {
        var fields: [(tag: Tag, value: SharedBytes)] = []
        if let remoteSize {
            var writer = ByteWriter()
            writer.varlong(remoteSize)
            fields.append((.remoteSize, writer.finish()))
        }
        for case (let tag, let text?) in [
            (Tag.objectPrefix, objectPrefix), (.objectKey, objectKey),
        ] {
            var writer = ByteWriter()
            writer.unsignedVarint(UInt32(text.utf8.count + 1))
            writer.utf8(text)
            fields.append((tag, writer.finish()))
        }
        guard !fields.isEmpty else { return nil }
        var writer = ByteWriter()
        writer.unsignedVarint(UInt32(fields.count))
        for (tag, value) in fields {
            writer.unsignedVarint(tag.rawValue)
            writer.unsignedVarint(UInt32(value.count))
            writer.bytes(value)
        }
        return writer.finish()
    }
}

extension CustomMetadata {
    /// Decodes custom metadata, and ignores unknown tags. Empty input results in metadata without fields.
    init(decoding bytes: SharedBytes) throws(MalformedData) {
        guard !bytes.isEmpty else { return }
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            for _ in 0..<(try reader.unsignedVarint()) {
                let tag = Tag(rawValue: try reader.unsignedVarint())
                let size = Int(try reader.unsignedVarint())
                var value = ByteReader(try reader.bytes(size))
                switch tag {
                case .remoteSize: remoteSize = try value.varlong()
                case .objectPrefix: objectPrefix = try Self.compactString(from: &value)
                case .objectKey: objectKey = try Self.compactString(from: &value)
                case nil: continue
                }
            }
            try reader.finish()
        } catch {
            throw MalformedData("its segment has malformed custom metadata (\(error))")
        }
    }

    private static func compactString(from reader: inout ByteReader) throws(DecodeError) -> String?
    {
        let length = Int(try reader.unsignedVarint()) - 1
        return length < 0 ? nil : try reader.string(length)
    }
}
