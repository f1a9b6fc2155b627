internal import Bytes
internal import Model
internal import Records

/// The state that a `read_committed` consumer builds from one replica of a compacted log: the latest value of each key,
/// and the open transactions.
///
/// Replicas compact independently, so their logs may contain different records. This state, however, must be the same
/// for all replicas.
struct CommittedView {
    /// A record that a `read_committed` consumer would see on one replica, but not on another replica.
    struct Mismatch: Hashable {
        let offset: Offset
        /// True if the replicas disagree about an open transaction, whose first record is at `offset`. False if the
        /// replicas disagree about the latest value of a key, which one replica has at `offset`.
        let isOpenTransaction: Bool
    }

    private let range: Range<Offset>
    private var values: LatestValues
    /// The first offset of each producer's open transaction.
    private var openTransactions: [ProducerID: Offset] = [:]

    /// Creates an empty view of the records whose offsets are in `range`.
    ///
    /// - Parameter keyHashes: The view includes only the keys whose hash is in `keyHashes`. A view with fewer keys
    ///   needs less memory.
    init(of range: Range<Offset>, keyHashes: ClosedRange<UInt64> = 0...UInt64.max) {
        self.range = range
        values = LatestValues(keyHashes: keyHashes)
    }

    /// The number of entries that this view holds in memory. Each key, each uncommitted record and each open
    /// transaction counts as one entry.
    var count: Int { values.count + openTransactions.count }

    /// Applies the replica's next batch.
    mutating func add(_ batch: RecordBatchView) throws(RecordBatchError) {
        guard batch.baseOffset < range.upperBound else { return }
        guard !batch.isControl else {
            guard let marker = try batch.endTransactionMarker() else { return }
            openTransactions[batch.producerID] = nil
            return values.endTransaction(of: batch.producerID, isCommit: marker.isCommit)
        }
        let producer = batch.isTransactional ? batch.producerID : nil
        var cursor = try batch.records()
        while let record = try cursor.next() {
            guard range.contains(record.offset), record.key != nil else { continue }
            if let producer, openTransactions[producer] == nil {
                openTransactions[producer] = record.offset
            }
            values.add(record, inTransactionOf: producer, isTracked: true)
        }
    }

    /// Returns the committed records and open transactions that this replica has and the replica `other` lacks. Only
    /// the latest record of each key is compared.
    func mismatches(with other: CommittedView) -> [Mismatch] {
        let offsets = values.offsets(missingFrom: other.values)
        let transactions = openTransactions.filter { other.openTransactions[$0] != $1 }
        return offsets.map { Mismatch(offset: $0, isOpenTransaction: false) }
            + transactions.map { Mismatch(offset: $1, isOpenTransaction: true) }
    }
}
