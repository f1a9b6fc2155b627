internal import Bytes
internal import InternalRecords
internal import Model
internal import Records
internal import SchemaFormats
internal import TextFormats

/// The way in which the record browser interprets a key or a value.
enum RecordDataDecoder: Sendable {
    /// Decodes the records of Kafka's internal topics, and data that starts with the ID of a registered schema.
    case automatic
    /// Shows the key or value as raw bytes, without decoding.
    case raw
    /// A signed big-endian integer of 1, 2, 4 or 8 bytes, as Kafka's `IntegerSerializer` and the related serializers
    /// write it.
    case integer
    /// A big-endian IEEE 754 number of 4 or 8 bytes, as `FloatSerializer` and `DoubleSerializer` write it.
    case float
    /// A UUID in its binary form of 16 bytes.
    case uuid

    /// Decodes data that has a fixed size. Returns nil for `automatic` and `raw`.
    func decodeFixedSize(_ data: SharedBytes) -> DecodedData? {
        func bigEndianBits() -> UInt64 { data.array.reduce(0) { $0 << 8 | UInt64($1) } }
        func decodedNumber(_ text: String) -> DecodedData {
            // JSON has no numbers for NaN and the infinities.
            .withoutSchema(JSONNumber(text: text)?.text ?? JSONValue.string(text).text())
        }
        func wrongSizeFailure(_ expected: String) -> DecodedData {
            .failure("The data has \(data.count) bytes, but \(expected).")
        }
        switch (self, data.count) {
        case (.automatic, _), (.raw, _): return nil
        case (.integer, 1), (.integer, 2), (.integer, 4), (.integer, 8):
            let unusedBits = 64 - 8 * data.count
            return decodedNumber(
                String(Int64(bitPattern: bigEndianBits() << unusedBits) >> unusedBits))
        case (.integer, _): return wrongSizeFailure("an integer has 1, 2, 4 or 8 bytes")
        case (.float, 4): return decodedNumber(Float(bitPattern: UInt32(bigEndianBits())).javaText)
        case (.float, 8): return decodedNumber(Double(bitPattern: bigEndianBits()).javaText)
        case (.float, _): return wrongSizeFailure("a floating-point number has 4 or 8 bytes")
        case (.uuid, 16):
            return .withoutSchema(JSONValue.string(SchemaIdentifier.uuidText(data.array)).text())
        case (.uuid, _): return wrongSizeFailure("a UUID has 16 bytes")
        }
    }
}

/// A decoder of the keys and values of one topic, which applies the decoders that a query selects.
struct KeyValueDecoder: Sendable {
    let topic: Identifier
    let query: RecordQuery
    /// The function that decodes data with registered schemas, or nil if no registry is configured.
    let schemas: SchemaDecoding?

    /// True if the query needs this decoder. If false, `decode` would return nil for every record.
    var isNeeded: Bool {
        [query.keyDecoder, query.valueDecoder].contains {
            $0 == .automatic ? schemas != nil || internalTopic != nil : $0 != .raw
        }
    }

    private var internalTopic: CoordinatorRecord.InternalTopic? {
        switch topic.text {
        case "__consumer_offsets": .groups
        case "__transaction_state": .transactions
        case "__share_group_state": .shares
        default: nil
        }
    }

    /// Decodes a record's key or value. Returns nil if the data is null or is shown without decoding.
    @RecordScanActor func decode(_ record: Record, isKey: Bool) async -> DecodedData? {
        guard let data = isKey ? record.key : record.value else { return nil }
        let decoder = isKey ? query.keyDecoder : query.valueDecoder
        guard decoder == .automatic else { return decoder.decodeFixedSize(data) }
        if let internalTopic {
            return decodeInternalRecord(record, of: internalTopic, isKey: isKey)
        }
        return await schemas?(data, isKey, record.headers)
    }

    private func decodeInternalRecord(
        _ record: Record, of topic: CoordinatorRecord.InternalTopic, isKey: Bool
    ) -> DecodedData {
        guard let key = record.key else {
            return .failure("The record has no key, so its type is unknown.")
        }
        let value = isKey ? nil : record.value
        let bytesMax = query.limits.documentBytes
        guard key.count + (value?.count ?? 0) <= bytesMax else {
            return .failure(
                "The data is too large to decode. The limit is \(RecordLimits.sizeText(bytesMax)).")
        }
        do {
            let decoded = try CoordinatorRecord(
                topic, key: key, value: value, decodesMemberMetadata: true)
            return .withoutSchema(decoded.value?.json ?? decoded.key)
        } catch {
            switch error {
            case .unknownType(let type): return .failure("The record type \(type) is unknown.")
            case .unreadable(let cause): return .failure("The record is malformed: \(cause).")
            }
        }
    }
}
