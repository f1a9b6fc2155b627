internal import Serialization

/// A serialized value with the timestamp and headers of its changelog record.
///
/// A backend stores `value ‖ [headers ‖ length of value] ‖ timestamp ‖ flags`. The value comes first, so that the
/// decoder can obtain the value by truncating the array.
struct StoredValue {
    var bytes: [UInt8]
    var timestamp: Int64
    var headers: [RecordHeader] = []
    /// True for a deletion that a versioned store keeps as a version.
    var isTombstone = false

    private static var headersFlag: UInt8 { 1 }
    private static var tombstoneFlag: UInt8 { 2 }

    var byteCount: Int {
        if headers.isEmpty { return bytes.count }
        return headers.reduce(bytes.count) { $0 + $1.key.utf8.count + ($1.value?.count ?? 0) }
    }

    var encoded: [UInt8] {
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count + 9)
        appendEncoded(to: &result)
        return result
    }

    func appendEncoded(to result: inout [UInt8]) {
        result.append(contentsOf: bytes)
        for header in headers {
            result.append(sized: Array(header.key.utf8))
            result.append(sized: header.value)
        }
        if !headers.isEmpty { result.append(int32: Int32(clamping: bytes.count)) }
        result.append(int64: timestamp)
        result.append(
            (headers.isEmpty ? 0 : Self.headersFlag) | (isTombstone ? Self.tombstoneFlag : 0))
    }

    /// Copies `other` into this value, and reuses the memory of `bytes` if the size is unchanged.
    mutating func copy(from other: StoredValue) {
        if bytes.count == other.bytes.count {
            bytes.replaceSubrange(bytes.indices, with: other.bytes)
        } else {
            bytes = other.bytes.compactCopy()
        }
        timestamp = other.timestamp
        if !headers.isEmpty || !other.headers.isEmpty { headers = other.headers }
        isTombstone = other.isTombstone
    }

    /// Decodes a value that was read from the backend. Returns nil if the bytes are malformed.
    static func decode(_ stored: consuming [UInt8]) -> StoredValue? {
        var encoded = stored
        var end = encoded.count - 9
        guard end >= 0, let flags = encoded.last, flags <= headersFlag | tombstoneFlag else {
            return nil
        }
        let timestamp = encoded.int64(at: end)
        var headers: [RecordHeader] = []
        if flags & headersFlag != 0 {
            guard end >= 4 else { return nil }
            let headersEnd = end - 4
            end = Int(encoded.int32(at: headersEnd))
            guard (0...headersEnd).contains(end) else { return nil }
            var reader = BigEndianReader(encoded, position: end)
            while reader.position < headersEnd {
                guard case let key?? = reader.readLengthPrefixedBytes(),
                    let value = reader.readLengthPrefixedBytes()
                else {
                    return nil
                }
                headers.append(
                    RecordHeader(key: String(decoding: key, as: UTF8.self), value: value))
            }
        }
        encoded.removeLast(encoded.count - end)
        return StoredValue(
            bytes: encoded, timestamp: timestamp, headers: headers,
            isTombstone: flags & tombstoneFlag != 0)
    }
}

extension StoredValue? {
    /// True if the value is nil. A comparison with nil would copy the value, which is measurable on the write path.
    var isDeletion: Bool {
        if case .none = self { true } else { false }
    }
}

/// A bounded part of a range scan.
struct ScanPage {
    var entries: [(key: [UInt8], value: StoredValue)]
    /// The last key that the page covers, or nil if the page reaches the end of the range.
    var lastKey: [UInt8]?

    /// Merges newer writes into the page. `writes` must be the first `limit` writes in the key range that the page was
    /// read from. A write with a nil value is a deletion.
    mutating func overlay(
        _ writes: [(key: [UInt8], value: StoredValue?)], reversed: Bool, limit: Int
    ) {
        guard let lastWrite = writes.last else { return }
        func compareInScanOrder(_ a: [UInt8], _ b: [UInt8]) -> Int {
            reversed ? compareBytes(b, a) : compareBytes(a, b)
        }
        // If `limit` truncated `writes`, the page must end at the last write. Otherwise the scan could miss writes.
        if writes.count == limit, lastKey.map({ compareInScanOrder(lastWrite.key, $0) < 0 }) ?? true
        {
            lastKey = lastWrite.key
        }
        var merged: [(key: [UInt8], value: StoredValue)] = []
        merged.reserveCapacity(entries.count + writes.count)
        var next = 0
        for write in writes {
            while next < entries.count {
                let position = compareInScanOrder(entries[next].key, write.key)
                if position > 0 { break }
                if position < 0 { merged.append(entries[next]) }
                next += 1
            }
            if let value = write.value { merged.append((write.key, value)) }
        }
        merged.append(contentsOf: entries[next...])
        if let lastKey {
            while let last = merged.last, compareInScanOrder(last.key, lastKey) > 0 {
                merged.removeLast()
            }
        }
        entries = merged
    }
}
