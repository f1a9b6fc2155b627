internal import Bytes
internal import Model
internal import Records

/// A fingerprint that identifies one record of a log.
struct RecordFingerprint: Equatable {
    let offset: Offset
    let key: SharedBytes?
    /// The record's value, or nil for a tombstone.
    let value: SharedBytes?
    var isTransactional = false
}

/// The committed records of a compacted log. A replica must retain the latest record of each key, and every record that
/// it retains must be unchanged.
struct CommittedRecords {
    private var records: [RecordFingerprint] = []
    private var newest: [SharedBytes: Offset] = [:]

    mutating func append(_ more: [RecordFingerprint]) {
        records += more
        for record in more { if let key = record.key { newest[key] = record.offset } }
    }

    /// Discards the records from `offset` on, but deliberately keeps their entries in `newest` (the latest offset of
    /// each key).
    ///
    /// For example, a key has records at offsets 3 and 7, and this method discards offset 7. A replica may already have
    /// removed offset 3 by compaction. `newest` still shows that offset 3 was superseded, so the checker does not
    /// report offset 3 as lost.
    mutating func forget(from offset: Offset) {
        records.removeSubrange(firstIndex(from: offset)...)
    }

    /// A copy of `self` that has no trace of the records that `forget(from:)` has discarded.
    ///
    /// For example, a key has records at offsets 3 and 7, and `forget(from:)` discards offset 7. `self` still stores 7
    /// as the key's latest offset, so its checks allow compaction to remove offset 3. The copy stores 3 as the latest
    /// offset, so its checks require the log to contain offset 3.
    var withoutForgottenKeys: CommittedRecords {
        var result = CommittedRecords()
        result.append(records)
        return result
    }

    /// Describes why `log` is not a valid compaction of the committed records in `range`. Returns nil if it is valid.
    func difference(from log: OnDiskLogView, in range: Range<Offset>) -> String? {
        let found = log.records(in: range)
        guard log.compactedEnd >= range.upperBound else {
            return
                "the log ends at \(log.compactedEnd.rawValue), before \(range.upperBound.rawValue)"
        }
        var next = found.startIndex
        for record in records[firstIndex(from: range.lowerBound)...] {
            guard record.offset < range.upperBound else { break }
            if next < found.endIndex, found[next].offset == record.offset {
                guard found[next] == record else {
                    return "a different record at offset \(record.offset.rawValue)"
                }
                next += 1
            } else if !mayBeRemoved(record) {
                return
                    "no record at \(record.offset.rawValue), although it is the latest for its key"
            }
        }
        guard next == found.endIndex else {
            return "a record at \(found[next].offset.rawValue), where none is committed"
        }
        return nil
    }

    /// Returns true if compaction may remove all committed records in `range`.
    func mayAllBeRemoved(in range: Range<Offset>) -> Bool {
        records[firstIndex(from: range.lowerBound)..<firstIndex(from: range.upperBound)]
            .allSatisfy(mayBeRemoved)
    }

    /// Returns true if compaction is allowed to remove the record.
    ///
    /// The method always returns true for tombstones and transactional records. An exact result for these records would
    /// depend on the time and on the transaction's outcome. The simulation verifies these records separately, by
    /// checking what `read_committed` consumers receive.
    private func mayBeRemoved(_ record: RecordFingerprint) -> Bool {
        record.value == nil || record.isTransactional
            || record.key.flatMap { newest[$0] }.map { $0 > record.offset } ?? false
    }

    private func firstIndex(from offset: Offset) -> Int {
        records.firstIndexAfter { $0.offset >= offset }
    }
}
