internal import Bytes
internal import Wire

/// The framing of coordinator records. A key is prefixed with its int16 record type, and a value with its int16
/// version.
enum CoordinatorRecordFraming {
    static func read<Value: RecordMessage>(
        _ bytes: SharedBytes?
    ) throws(DecodeError) -> Value? {
        guard let bytes else { return nil }
        var reader = ByteReader(bytes)
        let version = try reader.int16()
        return try Value(from: &reader, version: version)
    }

    static func key(_ key: some RecordMessage) throws(EncodeError) -> SharedBytes {
        guard let number = type(of: key).recordType else {
            preconditionFailure("a record key must have a record type")
        }
        var writer = ByteWriter(capacity: 64)
        writer.int16(number)
        try key.encode(to: &writer, version: 0)
        return writer.finish()
    }

    static func value(
        _ value: (some RecordMessage)?, _ version: Int16
    ) throws(EncodeError) -> SharedBytes? {
        guard let value else { return nil }
        var writer = ByteWriter(capacity: 128)
        writer.int16(version)
        try value.encode(to: &writer, version: version)
        return writer.finish()
    }
}
