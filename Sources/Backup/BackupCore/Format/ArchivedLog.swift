internal import Bytes
package import Model

/// The identifier of one copy of a partition's log in a backup. The identifier is unique within a backup chain.
///
/// If the topic is recreated or the log is truncated, the backup copies the partition again under a new identifier.
package struct LogID: Hashable, Comparable, Sendable {
    package let rawValue: Int64

    package init(_ rawValue: Int64) { self.rawValue = rawValue }

    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The properties of a copied partition that rarely change.
package struct ArchivedLog: Hashable, Sendable {
    package let partition: TopicPartition
    /// The topic's ID, or zero if the source cluster has no topic IDs.
    package let topicID: TopicID
    package var replicationFactor: Int
    /// The time at which the copy of this log started.
    let startTime: Timestamp
}

/// The position up to which a log has been copied, with the state that is needed to continue from there.
package struct LogProgress: Hashable, Sendable {
    /// The offset of the next fetch.
    package var position: Offset
    /// The leader epoch of the last copied batch. The next fetch sends this epoch, so that the leader can detect a
    /// truncation (KIP-320).
    package var lastEpoch: LeaderEpoch
    /// The transactions that are open at `position`.
    package var openTransactions: [TransactionPart]

    package init(position: Offset, lastEpoch: LeaderEpoch, openTransactions: [TransactionPart]) {
        (self.position, self.lastEpoch, self.openTransactions) = (
            position, lastEpoch, openTransactions
        )
    }
}

/// The part of a log that belongs to a restore point.
package struct LogCut: Hashable, Sendable {
    /// A commit or abort marker that the restore appends to the log. The restore appends one marker for each
    /// transaction that is still open at the end of the restored offsets.
    package struct Marker: Hashable, Sendable {
        package let producerID: ProducerID
        package let producerEpoch: Int16
        package let isCommit: Bool
    }

    /// The offsets to restore, from the log start offset to the restore point's end offset. If the range ends inside a
    /// record batch, the whole batch is restored.
    package let offsets: Range<Offset>
    /// An upper bound for the leader epochs of the batches to restore.
    package let leaderEpoch: LeaderEpoch
    package let markers: [Marker]
}

/// One partition's part of a transaction: the batches that the transaction wrote to that partition.
package struct TransactionPart: Hashable, Sendable {
    package let producerID: ProducerID
    package var producerEpoch: Int16
    /// The range from the first batch to the end of the last batch. Other producers' batches may lie in between.
    package var offsets: Range<Offset>
    /// The offset of the commit or abort marker, or nil if the transaction is still open.
    package var markerOffset: Offset?
    package var isCommitted = false
    /// The group offsets that the transaction commits, if the partition belongs to `__consumer_offsets`.
    var commits: [OffsetCommit] = []
}

extension TransactionPart {
    /// Creates the description of an open transaction in one partition. The transaction commits no group offsets.
    package init(of producerID: ProducerID, epoch: Int16, offsets: Range<Offset>) {
        self.init(producerID: producerID, producerEpoch: epoch, offsets: offsets)
    }

    /// The topics for which the transaction commits group offsets.
    package var inputTopics: Set<Identifier> { Set(commits.map(\.key.partition.topic)) }
}

/// The key of a committed offset.
package struct GroupPartition: Hashable, Comparable, Sendable {
    package let group: Identifier
    package let partition: TopicPartition

    package init(_ group: Identifier, _ partition: TopicPartition) {
        self.group = group
        self.partition = partition
    }

    package static func < (a: Self, b: Self) -> Bool {
        (a.group, a.partition) < (b.group, b.partition)
    }
}

/// A committed offset and the metadata that the consumer stored with it.
package struct GroupOffset: Hashable, Sendable {
    package var offset: Offset
    package let metadata: String

    package init(_ offset: Offset, metadata: String) {
        self.offset = offset
        self.metadata = metadata
    }
}

/// A record of `__consumer_offsets` that sets or deletes a committed offset.
struct OffsetCommit: Hashable, Sendable {
    let key: GroupPartition
    /// The committed offset, or nil for a tombstone.
    let value: GroupOffset?
    /// The offset of the record in `__consumer_offsets`. If two commits have the same key, the later record applies.
    let recordOffset: Offset
}

// MARK: - Encoding

extension LogID: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.number()) }
    func encode(to writer: inout ByteWriter) { writer.varlong(rawValue) }
}

extension ArchivedLog: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            partition: try reader.decode(), topicID: TopicID(try reader.decode()),
            replicationFactor: try reader.size(), startTime: try reader.decode())
        // The topic name becomes a directory name during a restore, so the name must not contain a path separator.
        let isLegal = partition.topic.text.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
        }
        guard isLegal, partition.partition >= 0 else { throw .invalidValue("partition name") }
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(partition)
        writer.encode(topicID.uuid)
        writer.size(replicationFactor)
        writer.encode(startTime)
    }
}

extension LogProgress: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            position: try reader.decode(), lastEpoch: try reader.decode(),
            openTransactions: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(position)
        writer.encode(lastEpoch)
        writer.encode(openTransactions)
    }
}

/// The backup encoding of a `TransactionPart`. The encoding omits two fields:
///
/// - The transaction marker. The backup stores only open transactions, which have no marker yet.
/// - The committed group offsets. They occur only in `__consumer_offsets`, and the backup stores no transactions for
///   that topic.
extension TransactionPart: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            producerID: try reader.decode(), producerEpoch: try reader.int16(),
            offsets: try reader.offsetRange())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(producerID)
        writer.int16(producerEpoch)
        writer.offsetRange(offsets)
    }
}

extension LogCut: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            offsets: try reader.offsetRange(), leaderEpoch: try reader.decode(),
            markers: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.offsetRange(offsets)
        writer.encode(leaderEpoch)
        writer.encode(markers)
    }
}

extension LogCut.Marker: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            producerID: try reader.decode(), producerEpoch: try reader.int16(),
            isCommit: try reader.bool())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(producerID)
        writer.int16(producerEpoch)
        writer.bool(isCommit)
    }
}

extension GroupPartition: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(Identifier(try reader.decode() as String), try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(group.text)
        writer.encode(partition)
    }
}

/// The encoding of a committed offset. Decoding does not check the offset's range, because a consumer may commit any
/// number.
extension GroupOffset: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(Offset(try reader.varlong()), metadata: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.varlong(offset.rawValue)
        writer.encode(metadata)
    }
}
