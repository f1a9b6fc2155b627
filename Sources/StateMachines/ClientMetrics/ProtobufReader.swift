internal import Bytes

/// An error for a PushTelemetry payload that cannot be decompressed or decoded.
public struct InvalidTelemetryPayload: Error, Equatable {
    public let reason: String
}

/// A reader of the fields of one Protocol Buffers message. It returns nested messages as bytes.
struct ProtobufReader {
    enum Value {
        case varint(UInt64)
        case fixed64(UInt64)
        case bytes(SharedBytes)
        case fixed32
    }

    private var reader: ByteReader

    init(_ message: SharedBytes) { reader = ByteReader(message) }

    /// Returns the next field, or nil at the end of the message.
    mutating func next() throws(InvalidTelemetryPayload) -> (number: UInt64, value: Value)? {
        guard reader.remaining > 0 else { return nil }
        let tag: UInt64
        do throws(DecodeError) {
            tag = try reader.unsignedVarlong()
            if let value = try value(wireType: tag & 7) { return (tag >> 3, value) }
        } catch {
            throw InvalidTelemetryPayload(reason: error.description)
        }
        throw InvalidTelemetryPayload(
            reason: "field \(tag >> 3) has the unsupported wire type \(tag & 7)")
    }

    private mutating func value(wireType: UInt64) throws(DecodeError) -> Value? {
        switch wireType {
        case 0: return .varint(try reader.unsignedVarlong())
        case 1: return .fixed64(try reader.uint64().byteSwapped)
        case 2:
            let length = Int32(clamping: try reader.unsignedVarlong())
            return .bytes(try reader.bytes(Int(length)))
        case 5:
            try reader.skip(4)
            return .fixed32
        default: return nil
        }
    }

    /// Calls `body` with each length-delimited field of `message` that has the given number.
    static func forEach(
        field: UInt64, in message: SharedBytes,
        _ body: (SharedBytes) throws(InvalidTelemetryPayload) -> Void
    ) throws(InvalidTelemetryPayload) {
        var reader = ProtobufReader(message)
        while let (number, value) = try reader.next() {
            if number == field, case .bytes(let bytes) = value { try body(bytes) }
        }
    }
}
