internal import Bytes
internal import Metadata
package import Model

/// A committed record that a broker has on disk. The record is either in a partition log or in the set-aside store.
package struct StoredRecord {
    package let offset: Offset
    package let value: String
}

/// The check that an unclean election does not destroy all copies of a record. At least one broker must still have the
/// record, either in the partition's log or in its set-aside store.
extension InvariantChecker {
    /// Returns the replicas that the controller has assigned to a partition.
    package func replicas(of topicPartition: TopicPartition) -> [BrokerID] {
        key(of: topicPartition).flatMap { partitions.partitionStates[$0]?.newest?.replicas } ?? []
    }

    /// Returns the end offset of the log on a node's disk.
    package func logEnd(of topicPartition: TopicPartition, on node: BrokerID) -> Offset {
        guard let log = partitions.disks.currentLog(of: node, topicPartition) else { return .zero }
        log.refresh()
        return log.end
    }

    /// Reads the committed records that are stored on `nodes`, and returns the newest record of each key, sorted by
    /// offset.
    ///
    /// - Parameter losingPower: The node that is about to lose power, if any. If the only copy of a record is unsynced
    ///   and on that node, the result omits the record, because the power loss may destroy it.
    package func newestStoredRecords(
        of topicPartition: TopicPartition, on nodes: [BrokerID], losingPower: BrokerID?
    ) -> [StoredRecord] {
        let end = committedEnd(of: topicPartition)
        let committed = storedRecords(of: topicPartition, on: nodes).filter { $0.offset < end }
        let newest = Dictionary(committed.map { ($0.key, $0) }) { $0.offset > $1.offset ? $0 : $1 }
        let safeCopies = nodes.flatMap {
            storedRecords(of: topicPartition, on: [$0], $0 == losingPower ? .durable : .visible)
        }
        let safeOffsets = Set(safeCopies.map(\.offset))
        let survivors = newest.values.filter { safeOffsets.contains($0.offset) }
        return survivors.sorted { $0.offset < $1.offset }.compactMap { record in
            record.value?.utf8.map { StoredRecord(offset: record.offset, value: $0) }
        }
    }

    /// Checks that each of `records` is still stored on at least one of `nodes`, unless retention has removed the
    /// record. Each record must be the latest record of its key, because compaction is allowed to remove older records.
    package func checkStillStored(
        _ records: [StoredRecord], of topicPartition: TopicPartition, on nodes: [BrokerID]
    ) {
        let values = Set(storedRecords(of: topicPartition, on: nodes).compactMap { $0.value?.utf8 })
        let start = highestStart(of: topicPartition)
        guard let lost = records.first(where: { $0.offset >= start && !values.contains($0.value) })
        else { return }
        report(
            .intactCopiesSurvive,
            "\(topicPartition): the brokers have deleted the last copy of \(lost.value) at offset "
                + "\(lost.offset.rawValue)")
    }

    private func storedRecords(
        of topicPartition: TopicPartition, on nodes: [BrokerID],
        _ depth: OnDiskLogView.ContentView = .visible
    ) -> [RecordFingerprint] {
        nodes.flatMap { partitions.disks.allLogs(of: $0, topicPartition, depth) }
            .flatMap { $0.records(in: .zero..<Offset(.max)) }
    }
}
