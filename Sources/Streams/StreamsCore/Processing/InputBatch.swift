public import Serialization

/// Consecutive records of one input partition, whose keys and values are ranges of one buffer. A source deserializes
/// the ranges directly, so that a record needs no allocation on its way from the fetch response to the source.
@usableFromInline
package final class InputBatch: Sendable {
    /// The offset and the timestamp of a record, and the positions of its key and value in `bytes`.
    @usableFromInline
    package struct Entry: Sendable {
        let offset: Int64
        let timestamp: Int64
        let key: Range<Int>?
        let value: Range<Int>?

        /// Creates an entry. A nil range represents a null key or value.
        package init(offset: Int64, timestamp: Int64, key: Range<Int>?, value: Range<Int>?) {
            self.offset = offset
            self.timestamp = timestamp
            self.key = key
            self.value = value
        }

        var byteCount: Int { (key?.count ?? 0) + (value?.count ?? 0) }
    }

    let bytes: [UInt8]
    let entries: [Entry]
    /// The headers of each entry. The array is empty if no record has headers.
    private let headers: [[RecordHeader]]

    /// Creates a batch. `headers` is either empty or has one element for each entry.
    @usableFromInline
    package init(bytes: [UInt8], entries: [Entry], headers: [[RecordHeader]]) {
        precondition(headers.isEmpty || headers.count == entries.count, "each entry needs headers")
        self.bytes = bytes
        self.entries = entries
        self.headers = headers
    }

    /// Creates a batch with copies of `records`.
    package convenience init(_ records: [InputRecord]) {
        var bytes: [UInt8] = []
        func append(_ field: [UInt8]) -> Range<Int> {
            bytes += field
            return bytes.count - field.count..<bytes.count
        }
        let entries = records.map {
            Entry(
                offset: $0.offset, timestamp: $0.timestamp, key: $0.key.map(append),
                value: $0.value.map(append))
        }
        self.init(bytes: bytes, entries: entries, headers: records.map(\.headers))
    }

    package var count: Int { entries.count }
    /// The size of the batch's buffer in bytes.
    package var byteCount: Int { bytes.count }
    var hasHeaders: Bool { !headers.isEmpty }

    func headers(at index: Int) -> [RecordHeader] { hasHeaders ? headers[index] : [] }

    /// Returns a copy of one record.
    package subscript(index: Int) -> InputRecord {
        let entry = entries[index]
        return InputRecord(
            offset: entry.offset, timestamp: entry.timestamp,
            key: entry.key.map { Array(bytes[$0]) }, value: entry.value.map { Array(bytes[$0]) },
            headers: headers(at: index))
    }
}
