internal import ClientRuntime
internal import Model
internal import ToolKit

/// The output tables of `kafka-share-groups`, in Kafka's format. The last column of each table is not padded.
enum ShareGroupReport {
    /// Returns the stderr notice for a group without members, and nil for any other group.
    static func notice(of group: GroupDescription) -> String? {
        group.state == "Empty" ? "\nShare group '\(group.id)' has no active members." : nil
    }

    /// Formats the start offset and lag of each partition.
    static func offsets(
        _ group: Identifier, _ offsets: [TopicPartition: ShareOffset], verbose: Bool
    ) -> [String] {
        let sorted = offsets.sorted { $0.key < $1.key }
        let rows = sorted.map { partition, offset -> [String] in
            var row = [group.text, partition.topic.text, "\(partition.partition)"]
            if verbose {
                row.append(
                    offset.leaderEpoch == .none
                        ? GroupReport.missing : "\(offset.leaderEpoch.rawValue)")
            }
            return row + [
                offset.start.map { "\($0.rawValue)" } ?? GroupReport.missing,
                offset.lag.map { "\($0)" } ?? GroupReport.missing,
            ]
        }
        var header = ["GROUP", "TOPIC", "PARTITION"]
        if verbose { header.append("LEADER-EPOCH") }
        header += ["START-OFFSET", "LAG"]
        let widths =
            [TextTable.width([group.text]), TextTable.width(sorted.map(\.key.topic.text)), 10]
            + (verbose ? [13, 13] : [13])
        return TextTable.lines([header] + rows, widths: widths)
    }

    /// Formats the table of `--describe --state`.
    static func state(_ group: GroupDescription, verbose: Bool) -> [String] {
        let node = group.coordinator
        let coordinator = "\(node.address.host):\(node.address.port)  (\(node.id.rawValue))"
        var header = ["GROUP", "COORDINATOR (ID)", "STATE"]
        var row = [group.id.text, coordinator, group.state]
        var widths = [
            TextTable.width([group.id.text]), TextTable.width([coordinator], least: 25), 15,
        ]
        if verbose {
            header += ["GROUP-EPOCH", "ASSIGNMENT-EPOCH"]
            row += [group.epoch, group.targetEpoch].map {
                $0.map { "\($0)" } ?? GroupReport.missing
            }
            widths += [12, 17]
        }
        return TextTable.lines(
            [header + ["#MEMBERS"], row + ["\(group.members.count)"]], widths: widths)
    }

    static func members(_ group: GroupDescription, verbose: Bool) -> [String] {
        let members = group.members
        var header = ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS"]
        if verbose { header.append("MEMBER-EPOCH") }
        let rows = members.map { member -> [String] in
            let owned = member.assignment ?? []
            var row = [
                group.id.text, member.id.text, member.host.text, member.clientID.text,
                "\(owned.count)",
            ]
            if verbose { row.append(member.epoch.map { "\($0)" } ?? GroupReport.missing) }
            return row + [owned.isEmpty ? "" : GroupReport.assignment(owned)]
        }
        let widths =
            [
                TextTable.width([group.id.text]), TextTable.width(members.map(\.id.text)),
                TextTable.width(members.map(\.host.text)),
                TextTable.width(members.map(\.clientID.text)),
                12,
            ] + (verbose ? [13] : [])
        return TextTable.lines([header + ["ASSIGNMENT"]] + rows, widths: widths)
    }

    /// Formats the new offsets of `--reset-offsets`, for both an execution and a dry run.
    static func reset(_ group: Identifier, _ offsets: [TopicPartition: Offset]) -> [String] {
        let sorted = offsets.sorted { $0.key < $1.key }
        let rows = sorted.map { partition, offset in
            [group.text, partition.topic.text, "\(partition.partition)", "\(offset.rawValue)"]
        }
        return TextTable.lines(
            [["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"]] + rows,
            widths: [
                TextTable.width([group.text]), TextTable.width(sorted.map(\.key.topic.text)),
                10,
            ])
    }

    /// Formats the per-topic results of `--delete-offsets`.
    static func deleted(_ results: [(topic: Identifier, failure: ClientError?)]) -> [String] {
        let rows = results.map { result in
            [result.topic.text, result.failure.map { "Error: \($0.description)" } ?? "Successful"]
        }
        return TextTable.lines(
            [["TOPIC", "STATUS"]] + rows, widths: [TextTable.width(results.map(\.topic.text))])
    }
}
