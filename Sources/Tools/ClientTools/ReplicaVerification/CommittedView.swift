internal import Bytes
internal import Model
internal import Records

/// The state that a `read_committed` consumer builds from one replica of a compacted log: the latest value of each key,
/// and the transactions that have not ended.
///
/// Replicas compact independently, so they may have different records. Their views must be equal nevertheless.
struct CommittedView {
    /// A record that a `read_committed` consumer would see on one replica, but not on another replica.
    struct Mismatch: Hashable {
        let offset: Offset
        /// True if the record begins a transaction without a marker. False if it is the latest value of its key.
        let isOpenTransaction: Bool
    }

    private struct LatestRecord {
        let offset: Offset
        let isTombstone: Bool
    }

    private struct OpenTransaction {
        let firstOffset: Offset
        var records: [UInt64: LatestRecord] = [:]
    }

    private let range: Range<Offset>
    private let keyHashes: ClosedRange<UInt64>
    private var committed: [UInt64: LatestRecord] = [:]
    private var open: [ProducerID: OpenTransaction] = [:]

    /// Creates an empty view of the records in `range`.
    ///
    /// - Parameter keyHashes: The hashes of the keys to include. A smaller range needs less memory.
    init(of range: Range<Offset>, keyHashes: ClosedRange<UInt64> = 0...UInt64.max) {
        self.range = range
        self.keyHashes = keyHashes
    }

    /// The number of keys, open transactions and uncommitted records that this value holds in memory.
    var count: Int { open.values.reduce(committed.count) { $0 + 1 + $1.records.count } }

    /// Applies the replica's next batch.
    mutating func add(_ batch: RecordBatchView) throws(RecordBatchError) {
        guard batch.baseOffset < range.upperBound else { return }
        guard !batch.isControl else {
            guard let marker = try batch.endTransactionMarker(),
                let transaction = open.removeValue(forKey: batch.producerID), marker.isCommit
            else { return }
            return committed.merge(transaction.records) { $0.offset > $1.offset ? $0 : $1 }
        }
        var cursor = try batch.records()
        while let record = try cursor.next() {
            guard range.contains(record.offset), let key = record.key else { continue }
            if batch.header.isTransactional, open[batch.producerID] == nil {
                open[batch.producerID] = OpenTransaction(firstOffset: record.offset)
            }
            let hash = UInt64(truncatingIfNeeded: key.hashValue)
            guard keyHashes.contains(hash) else { continue }
            let latest = LatestRecord(offset: record.offset, isTombstone: record.value == nil)
            if batch.header.isTransactional {
                open[batch.producerID]?.records[hash] = latest
            } else {
                committed[hash] = latest
            }
        }
    }

    /// Returns the latest values and the open transactions that this replica has and the replica `other` does not have.
    func mismatches(with other: CommittedView) -> [Mismatch] {
        let values = committed.filter { hash, record in
            !record.isTombstone && other.committed[hash]?.offset != record.offset
        }
        let transactions = open.filter { other.open[$0]?.firstOffset != $1.firstOffset }
        return values.map { Mismatch(offset: $1.offset, isOpenTransaction: false) }
            + transactions.map { Mismatch(offset: $1.firstOffset, isOpenTransaction: true) }
    }
}
