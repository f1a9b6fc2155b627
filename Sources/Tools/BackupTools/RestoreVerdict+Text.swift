internal import BackupCore
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats
internal import ToolKit

extension RestoreVerdict {
    /// The lines that describe which topics and records a restore would recover or lose. All backup commands print
    /// these lines.
    private var lines: [String] {
        let rows = topics.map { [$0.name.text, String($0.partitionCount), String($0.offsetCount)] }
        let restored = Set(topics.map(\.name))
        let lost = (losses + largeRetentionDeletions).map {
            let hasReturned = $0.kind == .removed && restored.contains($0.topic)
            return
                "\($0.sentence)\(hasReturned ? " A topic of that name was created or restored later." : "") "
                + "This point lacks records that --time \($0.before.iso8601) has."
        }
        let skipped = gaps.map { gap in
            "\(gap.offsets.label(in: gap.partition)) are missing, because the source cluster could not serve them."
                + (gap.earlierTime.map {
                    " This point lacks records that --time \($0.iso8601) has."
                } ?? "")
        }
        let unread = unreadPartitions.map { $0.unread.sentence(for: $0.partition) }
        let expired = expiredTopics.map {
            "The retention.ms of \($0) has passed since this point, so a restored cluster deletes the topic's "
                + "records. To keep them, start the cluster with a large log.retention.check.interval.ms and raise "
                + "the retention, or use restore --topic."
        }
        let sentences = [lost, unread, skipped, lostRanges.map(\.sentence), expired, warnings]
            .joined()
        return TextTable.fitted([["TOPIC", "PARTITIONS", "OFFSETS"]] + rows)
            + sentences.map { "Warning: \($0)" }
    }

    /// Prints which topics and records a restore would recover or lose.
    ///
    /// - Parameter isQuick: Whether the restore point was checked without reading the records.
    func print(to output: ToolOutput, isQuick: Bool = false) {
        for line in lines { output.line(line) }
        if isQuick { output.line("Because of --quick, this verdict omits corrupt objects.") }
        output.flush()
    }
}

extension UnreadPartition {
    func sentence(for partition: TopicPartition) -> String {
        guard lastReadTime != .none else {
            return "The backup has never been able to read \(partition) up to its end."
        }
        let cause = "The backup could not read \(partition) after --time \(lastReadTime.iso8601)."
        if wasEmpty {
            return
                "\(cause) The partition was empty when the backup last reached its leader. If the leader accepted "
                + "records after that and before it stopped, these records are missing."
        }
        return partition.topic == TopicSelection.offsetsTopic
            ? "\(cause) The groups in that partition have their offsets of that time."
            : "\(cause) Its later records are missing, and transactions that wrote them are incomplete."
    }
}

extension BackupTimeline.Event {
    var sentence: String {
        let period = "between \(before.iso8601) and \(after.iso8601)"
        let size = counted(offsetCount, "offset")
        return switch kind {
        case .added: "\(topic) was added \(period)."
        case .removed: "\(topic) was deleted or excluded \(period), when it had \(size)."
        case .recreated: "\(topic) was deleted and created again \(period), when it had \(size)."
        case .rewound:
            "\(topic) returned to an earlier state \(period), in partitions that had \(size)."
        case .deletedEarly:
            "DeleteRecords or a lowered retention removed \(size) of \(topic) \(period)."
        case .shortened: "Retention removed \(size) of \(topic) \(period)."
        case .unlistedLosses: "More topics, which had \(size), were deleted or rewound \(period)."
        case .outage: "The backup took no point \(period)."
        case .clockSetBack:
            "The clock of the backup was set back from \(before.iso8601) to \(after.iso8601)."
        }
    }

    var json: JSONValue {
        let name: String? = topic.text.isEmpty ? nil : topic.text
        return [
            "event": kind.rawValue, "topic": name, "from": before.iso8601, "to": after.iso8601,
            "offsets": offsetCount,
        ]
    }
}

extension TextTable {
    /// Formats rows of equal length as a table whose columns are as wide as their content.
    static func fitted(_ rows: [[String]]) -> [String] {
        let widths = rows[0].indices.dropLast().map { column in
            width(rows.map { $0[column] }, least: 7) + 1
        }
        return lines(rows, widths: widths)
    }
}
