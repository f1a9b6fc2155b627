public import Bytes
public import Model

/// One record of a batch. Its key, value and headers are slices of the batch's decompressed bytes.
///
/// Headers are decoded only on demand. A two-byte header would take about 60 bytes in memory, and the broker does not
/// use headers.
public struct Record: Hashable, Sendable {
    /// The record's offset in the log.
    public let offset: Offset
    /// The record's create time, or the batch's log append time.
    public let timestamp: Timestamp
    /// The key, which compaction uses. Nil for a record without a key.
    public let key: SharedBytes?
    /// The value. On a compacted topic, nil marks a tombstone.
    public let value: SharedBytes?
    /// The number of headers.
    public let headerCount: Int
    /// The encoded headers, without the leading count.
    public let headerBytes: SharedBytes
    /// The uncompressed encoded size including the length field, or 0 if the record was not read from a batch.
    public let sizeInBytes: Int

    /// Creates a record for writing.
    public init(
        offset: Offset, timestamp: Timestamp, key: SharedBytes?, value: SharedBytes?,
        headers: [RecordHeader] = []
    ) {
        self.init(
            offset: offset, timestamp: timestamp, key: key, value: value,
            headerCount: headers.count, headerBytes: RecordHeader.encoded(headers), sizeInBytes: 0)
    }

    /// Creates a decoded record. `headerBytes` must contain `headerCount` well-formed headers.
    init(
        offset: Offset, timestamp: Timestamp, key: SharedBytes?, value: SharedBytes?,
        headerCount: Int, headerBytes: SharedBytes, sizeInBytes: Int
    ) {
        self.offset = offset
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headerCount = headerCount
        self.headerBytes = headerBytes
        self.sizeInBytes = sizeInBytes
    }

    /// The headers in the order in which the producer set them. Every access decodes them again.
    public var headers: [RecordHeader] {
        guard headerCount > 0 else { return [] }
        var reader = ByteReader(headerBytes)
        var headers: [RecordHeader] = []
        headers.reserveCapacity(headerCount)
        do {
            for _ in 0..<headerCount { headers.append(try RecordHeader(from: &reader)) }
        } catch {
            preconditionFailure("validated headers failed to parse: \(error)")
        }
        return headers
    }
}
