import Bytes
import Model
import Records

@testable import BackupCore

/// A source cluster whose topics have one partition each. Every batch has one record, and every record has a unique
/// number as its timestamp.
struct ModelCluster {
    struct Log {
        let topicID: UInt64
        var leaderEpoch: Int32 = 0
        var isOffline = false
        var start = 0
        /// The number of the record at each offset.
        var records: [Int64] = []
        /// The offsets that the leader cannot serve.
        var unreadable: Set<Int> = []
        /// Whether the leader returns a corrupt batch instead of an error for an unreadable offset.
        var servesCorruptBatches = false
        /// The key of each record that has a key, by the record's number.
        var keys: [Int64: Int] = [:]
        /// The numbers of the records that are tombstones.
        var tombstones: Set<Int64> = []
        /// The numbers of the records that compaction has removed.
        var compacted: Set<Int64> = []
        /// The numbers of the records whose batches compaction has rewritten to set a delete horizon.
        var rewritten: Set<Int64> = []

        /// The number of the newest record of each key, among the records that compaction has not removed.
        var newestRecords: [Int: Int64] {
            var newest: [Int: Int64] = [:]
            for record in records where !compacted.contains(record) {
                if let key = keys[record] { newest[key] = record }
            }
            return newest
        }

        /// Removes each record that a later record with the same key replaces. The last record always remains.
        mutating func compact(removingTombstones: Bool) {
            let kept = Set(newestRecords.values).subtracting(removingTombstones ? tombstones : [])
            compacted.formUnion(records.dropLast().filter { !kept.contains($0) })
        }
    }

    var logs: [Identifier: Log] = [:]
    /// The number of connections that the backup has opened. A broker restart increases this number.
    var connectionCount = 0
    private var nextNumber: Int64 = 1

    var topology: ClusterTopology {
        var partitions: [TopicPartition: ClusterTopology.Partition] = [:]
        for (topic, log) in logs {
            partitions[TopicPartition(topic, 0)] = ClusterTopology.Partition(
                topicID: TopicID(UUID(high: 7, low: log.topicID)),
                leader: log.isOffline ? .none : BrokerID(1),
                leaderEpoch: LeaderEpoch(log.leaderEpoch),
                replicationFactor: 1)
        }
        return ClusterTopology(clusterID: "c", brokers: [BrokerID(1)], partitions: partitions)
    }

    mutating func create(_ topic: Identifier) {
        logs[topic] = Log(topicID: UInt64(nextNumber))
        nextNumber += 1
    }

    mutating func append(_ count: Int, to topic: Identifier) {
        guard logs[topic]?.isOffline == false else { return }
        logs[topic]?.records += nextNumber..<nextNumber + Int64(count)
        nextNumber += Int64(count)
    }

    mutating func append(key: Int, isTombstone: Bool = false, to topic: Identifier) {
        logs[topic]?.keys[nextNumber] = key
        if isTombstone { logs[topic]?.tombstones.insert(nextNumber) }
        append(1, to: topic)
    }

    mutating func setOffline(_ topic: Identifier, _ isOffline: Bool) {
        guard logs[topic]?.isOffline != isOffline else { return }
        logs[topic]?.isOffline = isOffline
        logs[topic]?.leaderEpoch += 1
    }

    /// Lists an offset of every partition that has a leader.
    func offsets(_ offset: (Log) -> Int) -> [TopicPartition: Offset] {
        var offsets: [TopicPartition: Offset] = [:]
        for (topic, log) in logs where !log.isOffline {
            offsets[TopicPartition(topic, 0)] = Offset(Int64(offset(log)))
        }
        return offsets
    }

    func respond(to fetch: BackupSession.Fetch) throws -> BackupSession.FetchResult {
        let first = Int(fetch.offset.rawValue)
        guard let log = logs[fetch.partition.topic], (log.start...log.records.count).contains(first)
        else { return .outOfRange }
        var bytes: [UInt8] = []
        let present = (first..<log.records.count).filter {
            !log.compacted.contains(log.records[$0])
        }
        for offset in present.prefix(4) {
            let isUnreadable = log.unreadable.contains(offset)
            if isUnreadable, !log.servesCorruptBatches {
                return offset == first
                    ? .unreadable(cause: "missing") : .records(SharedBytes(bytes))
            }
            var options = RecordBatchBuilder.Options()
            (options.baseOffset, options.partitionLeaderEpoch) = (Offset(Int64(offset)), .zero)
            let record = log.records[offset]
            if log.rewritten.contains(record) { options.deleteHorizon = Timestamp(record) }
            var batch = RecordBatchBuilder(options)
            let key = log.keys[record].map { SharedBytes(utf8: "key \($0)") }
            batch.append(
                timestamp: Timestamp(record), key: key,
                value: log.tombstones.contains(record) ? nil : key)
            bytes += try batch.finish().array
            if isUnreadable { bytes[bytes.count - 1] ^= 1 }
        }
        return .records(SharedBytes(bytes))
    }
}
