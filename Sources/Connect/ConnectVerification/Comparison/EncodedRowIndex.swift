package import Bytes

/// An index of the latest record of each key in a topic. The index speeds up the comparison of a database table with
/// its topic, because it compares encoded bytes and so avoids expensive decoding.
///
/// The index is built before the table is scanned. A table row *matches* if its encoded key and columns equal the bytes
/// of the indexed record. A matching row needs no further comparison. Different bytes do not prove that the values
/// differ, so `TableComparison` compares the decoded values of all other keys.
package struct EncodedRowIndex {
    package enum Verdict {
        case matches
        case needsComparison
        /// The row has the same key as an earlier table row that got the verdict `matches`.
        ///
        /// The earlier row was not added to `TableComparison`, because matching rows need no further comparison. The
        /// caller must therefore add this row twice, so that the comparison finds two rows and reports the duplicate
        /// key.
        case duplicatesMatchedRow
    }

    private enum State {
        /// The key's latest record is a tombstone, and the table scan has not returned a row with this key so far.
        case deleted
        /// The key's latest record has a value, and the table scan has not returned a row with this key so far.
        case written
        case matched
        case needsComparison
    }

    private struct Entry {
        var rowHash: Int
        let partition: Int32
        var state: State
    }

    private let terminator: [UInt8]
    private let keysMax: Int
    /// The index entry for the latest record of each key, by the hash of the encoded key.
    private var entries: [Int: Entry] = [:]
    /// The hashes of the decoded keys. The index uses these hashes to detect that two different byte sequences decode
    /// to the same key, which makes the index unusable.
    private var decodedKeys: Set<Int> = []
    private var hasOmittedKeys = false
    /// True if the index can be used to match table rows with the topic's records. The value becomes false if a
    /// record's key bytes do not identify exactly one row. For example, a truncate event has no key and affects all
    /// rows. From then on, every row needs the full comparison of decoded values.
    package private(set) var isUsable = true

    /// Creates an empty index.
    ///
    /// - Parameter terminator: The bytes that separate the row from the event's metadata in an encoded record value. If
    ///   these bytes occur several times in a value, the last occurrence is the separator. Pass an empty array if the
    ///   values have no metadata.
    /// - Parameter keysMax: The maximum number of keys in the index. Records with further keys are not indexed, so they
    ///   must be decoded before they can be compared with the table.
    package init(terminator: [UInt8], keysMax: Int) {
        (self.terminator, self.keysMax) = (terminator, keysMax)
    }

    package var keyCount: Int { entries.count }
    package var matchedCount: Int { entries.values.count { $0.state == .matched } }

    /// True if, for every key in the topic, the latest record is either a tombstone or equals the encoded table row
    /// byte for byte. The indexed records then need no further comparison.
    package var hasMatchedAllKeys: Bool {
        isUsable && !hasOmittedKeys
            && entries.values.allSatisfy { $0.state == .matched || $0.state == .deleted }
    }

    /// Adds a record of the topic to the index. The caller must add the records of each partition in offset order, and
    /// must add all records before it calls `addRow`.
    ///
    /// - Parameter decodeKey: Returns the record's decoded key, or nil if the record has no readable key.
    package mutating func addRecord<Failure>(
        key: SharedBytes?, value: SharedBytes?, partition: Int32,
        decodeKey: () throws(Failure) -> RowKey?
    ) throws(Failure) {
        guard isUsable else { return }
        // Disable the index, because a record without a key may be a truncate event, which affects all rows.
        guard let hash = key?.hashValue else { return disable() }
        var entry = Entry(
            rowHash: value.map(rowHash) ?? 0, partition: partition,
            state: value == nil ? .deleted : .written)
        if let earlier = entries[hash] {
            // The index cannot determine which record of a key is the latest if the records are in different
            // partitions, because the index stores no timestamps. Such a key needs a full comparison.
            if earlier.partition != partition || earlier.state == .needsComparison {
                entry.state = .needsComparison
            }
        } else {
            guard let decoded = try decodeKey()?.hashValue, !decodedKeys.contains(decoded) else {
                return disable()
            }
            guard entries.count < keysMax else { return hasOmittedKeys = true }
            decodedKeys.insert(decoded)
        }
        entries[hash] = entry
    }

    /// Compares a table row with the topic's latest record for the same key. `key` and `value` are the bytes of the
    /// Kafka record to which the row was converted.
    package mutating func addRow(key: SharedBytes?, value: SharedBytes?) -> Verdict {
        guard let hash = key?.hashValue, let index = entries.index(forKey: hash) else {
            return .needsComparison
        }
        let entry = entries.values[index]
        let matches = entry.state == .written && entry.rowHash == value.map(rowHash)
        entries.values[index].state = matches ? .matched : .needsComparison
        return matches
            ? .matches : entry.state == .matched ? .duplicatesMatchedRow : .needsComparison
    }

    package func hasMatched(key: SharedBytes?) -> Bool {
        guard let key, !entries.isEmpty else { return false }
        return entries[key.hashValue]?.state == .matched
    }

    private mutating func disable() { (isUsable, entries, decodedKeys) = (false, [:], []) }

    private func rowHash(of value: SharedBytes) -> Int {
        Self.row(in: value, before: terminator).hashValue
    }

    /// Returns the bytes that precede the last occurrence of `terminator`, or all bytes if there is no occurrence.
    static func row(in value: SharedBytes, before terminator: [UInt8]) -> SharedBytes {
        guard let first = terminator.first else { return value }
        var start = value.count - terminator.count
        while start >= 0 {
            if value[start] == first {
                var length = 1
                while length < terminator.count, value[start + length] == terminator[length] {
                    length += 1
                }
                if length == terminator.count { return value[0..<start] }
            }
            start -= 1
        }
        return value
    }
}
