package import Bytes

/// An index of the latest record of each key in a topic. The comparison of a table with its topic uses the index to
/// recognize equal rows by their encoded bytes.
///
/// Decoding a row and its record costs several times as much as capturing the row. A row *matches* if its encoded key
/// and columns equal the bytes of the key's latest record before the table scan. Neither a matching row nor the records
/// of its key need to be decoded. The index can prove only equality, so `TableComparison` compares all other keys.
package struct EncodedRowIndex {
    package enum Verdict {
        case matches
        case needsComparison
        /// The table scan has already returned a row with the same key, and that row was equal to the key's latest
        /// record. `TableComparison` must receive both rows to report the duplicate key.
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
    /// False if the index cannot determine the affected rows of some record from the bytes of the record's key. An
    /// example is a truncate event, which affects all rows. An unusable index never reports that a table row equals its
    /// record.
    package private(set) var isUsable = true

    /// Creates an empty index.
    ///
    /// - Parameter terminator: The bytes whose last occurrence in an encoded value separates the row from the event's
    ///   metadata. The array is empty if the values have no metadata.
    /// - Parameter keysMax: The maximum number of indexed keys. The rows of any further keys need a full comparison.
    package init(terminator: [UInt8], keysMax: Int) {
        (self.terminator, self.keysMax) = (terminator, keysMax)
    }

    package var keyCount: Int { entries.count }
    package var matchedCount: Int { entries.values.count { $0.state == .matched } }

    /// True if every key in the topic is either deleted or has a table row with equal bytes. The indexed records then
    /// need no further comparison.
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

    /// Compares the encoded record of a table row with the latest record of its key.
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
