internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records

/// A state machine that compares the replicas of one partition incrementally. The caller fetches the data that
/// `pendingFetches` lists and passes it to `add`.
///
/// Replicas of an uncompacted log are byte-identical, so whole batches are compared. Each replica compacts its log
/// independently, so a compacted log is compared record by record, and a replica may lack records that another replica
/// has. `CommittedView` checks that such a replica still gives consumers the same state.
struct ReplicaComparison {
    /// The kind of log, which determines the differences that the comparison accepts.
    enum Mode: Sendable {
        case uncompacted
        case compacted
        /// The topic is not compacted now, but may have been. A replica may lack only records that have a key, because
        /// a compacted topic accepts no other records.
        case formerlyCompacted
    }

    /// A summary of a batch or a record that is used to compare replicas. It must be equal on all replicas.
    struct Fingerprint: Hashable, Sendable {
        let offsets: ClosedRange<Offset>
        /// The leader epoch if this fingerprint describes a batch, or `.none` if it describes a record.
        var epoch = LeaderEpoch.none
        /// The timestamp if this fingerprint describes a record. It is `.none` for a batch, because the batch CRC
        /// covers the timestamps.
        var timestamp = Timestamp.none
        let checksums: [UInt32]
        /// False for a batch that compaction has changed.
        var hasAllRecords = true
        /// True for a record that has a key.
        var hasKey = false
    }

    /// The first offset at which two replicas diverge, with a description.
    struct Divergence: Hashable, Sendable {
        let offset: Offset
        let message: String
        /// True if the compaction of one replica could have caused a difference of this kind.
        let mayBeCompaction: Bool
    }

    private struct ReplicaCursor {
        let replica: BrokerID
        var pieces: ArraySlice<Fingerprint> = []
        /// The next offset to fetch.
        var next: Offset
    }

    private let mode: Mode
    private let end: Offset
    private var cursors: [ReplicaCursor]

    /// Creates a comparison of the given replicas of one partition.
    ///
    /// - Parameter range: The offsets that all replicas are expected to have.
    init(of replicas: [BrokerID], range: Range<Offset>, mode: Mode) {
        end = range.upperBound
        self.mode = mode
        cursors = replicas.map { ReplicaCursor(replica: $0, next: range.lowerBound) }
    }

    /// The replicas and offsets to fetch next. The list is empty when the comparison is complete.
    var pendingFetches: [(replica: BrokerID, from: Offset)] {
        cursors.filter { $0.pieces.isEmpty && $0.next < end }.map { ($0.replica, $0.next) }
    }

    /// The offset up to which the replicas have been compared.
    var position: Offset {
        cursors.map { $0.pieces.first?.offsets.lowerBound ?? min($0.next, end) }.min() ?? end
    }

    /// Adds the fingerprints fetched from a replica up to offset `next`, and compares them with the other replicas.
    /// Returns the first difference.
    mutating func add(
        _ pieces: [Fingerprint], of replica: BrokerID, upTo next: Offset
    ) -> Divergence? {
        for index in cursors.indices where cursors[index].replica == replica {
            precondition(next > cursors[index].next, "each fetch must advance the offset")
            cursors[index].pieces = pieces[...].filter { $0.offsets.lowerBound < end }[...]
            cursors[index].next = next
        }
        return compare()
    }

    private mutating func compare() -> Divergence? {
        while pendingFetches.isEmpty {
            guard let first = cursors.compactMap({ $0.pieces.first?.offsets.lowerBound }).min()
            else { return nil }
            if let difference = compare(at: first) { return difference }
        }
        return nil
    }

    private mutating func compare(at offset: Offset) -> Divergence? {
        var model: (replica: BrokerID, piece: Fingerprint)?
        var lacking: BrokerID?
        for index in cursors.indices {
            let replica = cursors[index].replica
            guard let piece = cursors[index].pieces.first, piece.offsets.lowerBound == offset
            else {
                lacking = lacking ?? replica
                continue
            }
            cursors[index].pieces.removeFirst()
            guard let model else {
                model = (replica, piece)
                continue
            }
            guard piece == model.piece else {
                return Divergence(
                    offset: offset,
                    message: "replica \(replica.rawValue) has \(Self.describe(piece)), replica "
                        + "\(model.replica.rawValue) has \(Self.describe(model.piece))",
                    mayBeCompaction: !piece.hasAllRecords || !model.piece.hasAllRecords)
            }
        }
        guard let lacking, let model, !mayLack(model.piece) else { return nil }
        return Divergence(
            offset: offset,
            message:
                "replica \(lacking.rawValue) lacks data that replica \(model.replica.rawValue) "
                + "has: \(Self.describe(model.piece))",
            mayBeCompaction: true)
    }

    private func mayLack(_ piece: Fingerprint) -> Bool {
        switch mode {
        case .uncompacted: false
        case .compacted: true
        case .formerlyCompacted: piece.hasKey
        }
    }

    private static func describe(_ piece: Fingerprint) -> String {
        let sums = piece.checksums.map { String($0, radix: 16) }.joined(separator: "-")
        let (first, last) = (piece.offsets.lowerBound.rawValue, piece.offsets.upperBound.rawValue)
        guard piece.epoch == .none else {
            return "a batch of offsets \(first) to \(last), leader epoch \(piece.epoch.rawValue), "
                + "checksum \(sums)"
        }
        return "a record with timestamp \(piece.timestamp.rawValue), checksums \(sums)"
    }
}

extension ReplicaComparison.Fingerprint {
    /// Creates the fingerprint of a batch. The CRC does not cover the offsets and epoch, which the leader assigns.
    init(_ batch: RecordBatchView) {
        self.init(
            offsets: batch.baseOffset...batch.lastOffset, epoch: batch.partitionLeaderEpoch,
            checksums: [batch.crc], hasAllRecords: batch.header.hasAllRecords)
    }

    /// Creates the fingerprint of a record. `parts` are the key, the value, and the keys and values of the headers.
    init(_ offset: Offset, _ timestamp: Timestamp, _ parts: [SharedBytes?]) {
        self.init(
            offsets: offset...offset, timestamp: timestamp,
            checksums: parts.map { part in part.map { $0.crc32c(0..<$0.count) } ?? .max },
            hasKey: parts[0] != nil)
    }
}
