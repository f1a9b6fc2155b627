package import ConnectAPI
internal import Model

extension SinkPartitionState {
    /// Returns the offset at which a task starts if the settings determine the partition's tables, or nil if the
    /// consumer chooses the offset.
    ///
    /// A result before the start of the log makes the consumer report the offsets from there on as lost.
    ///
    /// - Parameter tableOffsets: The next offset of each table, or nil for a table that has no position here.
    package func startOffset(tableOffsets: [Int64?], reset: AutoOffsetReset) -> Int64? {
        let fallback = reset == .earliest ? offsets.lowerBound : committedOffset
        guard let lowest = tableOffsets.compactMap({ $0 ?? fallback }).min() else { return nil }
        guard lowest <= offsets.lowerBound else { return lowest }
        // The group's offset has passed filtered records and dead letters, whose deletion is no loss.
        let consumed = [tableOffsets.compactMap { $0 }.min(), committedOffset].compactMap { $0 }
            .max()
        return min(consumed ?? offsets.lowerBound, offsets.lowerBound)
    }

    /// Returns true if the log has lost records that a table with this position lacks.
    package func hasExpiredRecords(after position: PartitionPosition?) -> Bool {
        // The group's offset has passed filtered records and transaction markers.
        (position.map { max($0.nextOffset, committedOffset ?? 0) } ?? 0) < offsets.lowerBound
    }

    /// Returns the evidence that this log is not the log in which `position` was reached, or nil if none exists.
    ///
    /// - Parameter lastRecord: The result of looking up the position's last record, if the position has one.
    func mismatch(with position: PartitionPosition, lastRecord: RecordLookupResult?) -> String? {
        // A mirrored or restored topic has another ID, but the same records.
        if lastRecord == .same { return nil }
        if topicID != position.topicID, topicID != .zero, position.topicID != .zero {
            return "the topic has another ID"
        }
        if offsets.upperBound < position.nextOffset {
            return "the partition ends at offset \(offsets.upperBound)"
        }
        return lastRecord == .different
            ? "the partition has another record at offset \(position.nextOffset - 1)" : nil
    }
}

extension TablePosition {
    /// Returns true if a log has lost the offset that follows this position, as after the restore of an older table.
    package func isBeforeStart(of logs: [SinkPartition: SinkPartitionState]) -> Bool {
        partitions.contains { $1.nextOffset < logs[$0]?.offsets.lowerBound ?? 0 }
    }
}
