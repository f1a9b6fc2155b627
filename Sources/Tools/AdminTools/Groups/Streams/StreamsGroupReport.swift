internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The output tables of `kafka-streams-groups`, in Kafka's format.
enum StreamsGroupReport {
    /// A group's committed offset in one partition, with the partition's start and end offsets.
    struct OffsetRow: Hashable {
        let partition: TopicPartition
        let committed: CommittedOffset?
        /// The log start offset, or nil if the partition's leader did not return it.
        let start: Offset?
        let end: Offset?

        /// The number of unprocessed records. Without a committed offset, every record in the partition counts.
        var lag: Int64? {
            guard let end, let place = committed?.offset ?? start else { return nil }
            // A client can commit any offset, including a negative one.
            return end - max(place, .zero)
        }
    }

    static func offsets(_ group: Identifier, _ rows: [OffsetRow], verbose: Bool) -> [String] {
        func cell(_ offset: Offset?) -> String {
            offset.map { "\($0.rawValue)" } ?? GroupReport.missing
        }
        var header = ["GROUP", "TOPIC", "PARTITION"]
        var widths = [
            TextTable.width([group.text]), TextTable.width(rows.map(\.partition.topic.text)),
            10,
        ]
        if verbose {
            header += ["CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET"]
            // In the verbose table, the last column is padded too.
            widths += [15, 15, 15, 15]
        }
        let lines = rows.map { row -> [String] in
            var line = [group.text, row.partition.topic.text, "\(row.partition.partition)"]
            if verbose {
                let epoch = row.committed?.leaderEpoch ?? .none
                line += [
                    cell(row.committed?.offset),
                    epoch == .none ? GroupReport.missing : "\(epoch.rawValue)", cell(row.end),
                ]
            }
            return line + [row.lag.map { "\($0)" } ?? GroupReport.missing]
        }
        return TextTable.lines([header + ["OFFSET-LAG"]] + lines, widths: widths)
    }

    /// Formats the table of `--describe --state`.
    static func state(_ group: StreamsGroupDescription, verbose: Bool) -> [String] {
        let node = group.coordinator
        let coordinator = "\(node.address.host):\(node.address.port) (\(node.id.rawValue))"
        var header = ["GROUP", "COORDINATOR (ID)", "STATE"]
        var row = [group.id.text, coordinator, group.state]
        var widths = [
            TextTable.width([group.id.text]), TextTable.width([coordinator], least: 25), 25,
        ]
        if verbose {
            header += ["GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"]
            row += ["\(group.epoch)", "\(group.targetEpoch)"]
            widths += [15, 25]
        }
        return TextTable.lines(
            [header + ["#MEMBERS"], row + ["\(group.members.count)"]], widths: widths)
    }

    static func members(_ group: StreamsGroupDescription, verbose: Bool) -> [String] {
        let members = group.members
        let ids = TextTable.width(members.map(\.id.text))
        let ends = [
            TextTable.width(members.map(\.processID.text)),
            TextTable.width(members.map(\.clientID.text)),
        ]
        guard verbose else {
            let rows = members.map {
                [
                    group.id.text, $0.id.text, $0.processID.text, $0.clientID.text,
                    tasks($0.assignment),
                ]
            }
            return TextTable.lines(
                [["GROUP", "MEMBER", "PROCESS", "CLIENT-ID", "ASSIGNMENTS"]] + rows,
                widths: [TextTable.width([group.id.text]), ids] + ends)
        }
        let header = [
            "GROUP", "TARGET-ASSIGNMENT-EPOCH", "TOPOLOGY-EPOCH", "MEMBER", "MEMBER-PROTOCOL",
            "MEMBER-EPOCH", "PROCESS", "CLIENT-ID", "ASSIGNMENTS",
        ]
        let rows = members.map { member in
            [
                group.id.text, "\(group.targetEpoch)", "\(group.topologyEpoch)", member.id.text,
                member.isClassic ? "classic" : "streams", "\(member.epoch)", member.processID.text,
                member.clientID.text, tasks(member.assignment) + tasks(member.target, "TARGET-"),
            ]
        }
        // Kafka prints no space after the topology epoch, but its column width includes one.
        return TextTable.lines(
            [header] + rows,
            widths: [TextTable.width([group.id.text]), 25, 14, ids, 15, 15] + ends)
    }

    /// Formats a task assignment, such as `ACTIVE: 0:[0,1]; STANDBY: 1:[2]; `.
    private static func tasks(
        _ assignment: StreamsGroupDescription.Assignment, _ prefix: String = ""
    ) -> String {
        [
            ("ACTIVE", assignment.active), ("STANDBY", assignment.standby),
            ("WARMUP", assignment.warmup),
        ].map { kind, list in
            guard !list.isEmpty else { return "" }
            return "\(prefix)\(kind): "
                + list.map { tasks in
                    let numbers = tasks.partitions.map { "\($0)" }.joined(separator: ",")
                    return "\(tasks.subtopology):[\(numbers)]; "
                }.joined()
        }.joined()
    }
}

extension StreamsGroupReport.OffsetRow: JSONConvertible {
    var jsonValue: JSONValue {
        partition.jsonValue.merging([
            "leaderEpoch": committed?.leaderEpoch, "currentOffset": committed?.offset,
            "logEndOffset": end, "lag": lag,
        ])
    }
}
