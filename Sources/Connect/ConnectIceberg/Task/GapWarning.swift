internal import ConnectAPI
internal import IcebergCore
internal import IcebergFormat

/// The warning about tables that may lack records because the task has started at the group's offsets.
///
/// Such a task finds a table only with the table's first record, so it cannot start at the table's position.
struct GapWarning {
    /// The number of tables that the warning lists. A further table replaces the oldest.
    private static let tablesMax = 5

    /// The offsets before the task's start, in each partition that has started at the group's offset.
    private var unread: [SinkPartition: Range<Int64>] = [:]
    private var entries: [String] = []

    mutating func startAtGroupOffset(_ partition: SinkPartition, log: SinkPartitionState) {
        let first = log.offsets.lowerBound
        unread[partition] = first..<max(log.committedOffset ?? first, first)
    }

    /// Compares a table's position with the task's start, before the table's first record from `topic`.
    mutating func check(_ table: SinkTable, topic: String, services: TaskServices) {
        let position = table.progress.position
        // With a route field, a table is usually behind the group, because other tables have the later records.
        guard position.anchor == nil || IcebergSetting.hasTablePerTopic(services.settings.config)
        else { return }
        for (partition, offsets) in unread.sorted(by: { $0.key < $1.key })
        where partition.topic == topic {
            let first = max(position.partitions[partition]?.nextOffset ?? 0, offsets.lowerBound)
            let last = offsets.upperBound - 1
            guard first <= last else { continue }
            entries =
                entries.suffix(Self.tablesMax - 1)
                + ["\(table.name) (offsets \(first) to \(last) of \(partition))"]
            return services.setWarning("tablesMayLackRecords", about: "", text)
        }
    }

    private var text: String {
        "The task has started at the offsets of its group, so these tables may lack earlier records: "
            + "\(entries.joined(separator: ", ")). This is expected if those offsets have no rows for the table. If "
            + "the table was dropped or restored, stop the connector, and set its offsets to the first missing records."
    }
}
