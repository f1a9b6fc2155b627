internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The `--describe` action of `kafka-consumer-groups`.
final class GroupDescriber {
    private let arguments: Arguments
    /// The results for the current batch of groups.
    private var descriptions: [Identifier: GroupDescription] = [:]
    private var offsets = GroupOffsetBatch()

    init(_ arguments: Arguments) { self.arguments = arguments }

    func run(_ admin: Admin, _ host: ToolContext) async throws(ToolFailure) -> Int32 {
        var allSucceeded = true
        var groups: [JSONValue] = []
        let ids = try await GroupKind.consumer.selectedGroups(arguments, admin).sorted()
        for (position, id) in ids.enumerated() {
            if let batch = ids.groupBatch(startingAt: position) { try await load(batch, admin) }
            do {
                let group = try await description(of: id, admin)
                if !arguments.isJSON {
                    try await describe(group, admin, host)
                } else if group.state == "Dead" {
                    // Older brokers report an unknown group with this state instead of an error code.
                    throw ClientError.rejected(.groupIdNotFound, message: nil)
                } else {
                    groups.append(try await json(group, admin))
                }
            } catch let failure as ToolFailure {
                throw failure
            } catch ClientError.rejected(.groupIdNotFound, _) {
                // The group is unknown, or it may have committed offsets without ever having had a member.
                host.output.failure(
                    "\nError: Consumer group '\(id)' does not exist.", isJSON: arguments.isJSON)
                allSucceeded = false
            } catch {
                throw .failed("Error: \(error)")
            }
        }
        if arguments.isJSON { host.output.json(["groups": groups]) }
        return arguments.exitCode(allSucceeded: allSucceeded)
    }

    private func load(_ ids: [Identifier], _ admin: Admin) async throws(ToolFailure) {
        descriptions = await admin.describeGroups(ids, history: arguments.has("history"))
        guard !["members", "history", "state"].contains(where: arguments.has) else { return }
        let assignments = descriptions.mapValues { $0.members.flatMap { $0.assignment ?? [] } }
        offsets = try await GroupOffsetBatch(assignments: assignments, specs: [.latest], admin)
    }

    private func description(
        of id: Identifier, _ admin: Admin
    ) async throws(ClientError) -> GroupDescription {
        if let group = descriptions[id] { return group }
        return try await admin.describeGroup(id, history: arguments.has("history"))
    }

    /// Returns the JSON output of `--describe` for a consumer group: its offsets, members, state or rebalance history,
    /// depending on the flags.
    private func json(
        _ group: GroupDescription, _ admin: Admin
    ) async throws(ToolFailure) -> JSONValue {
        let summary = GroupJSON.consumerGroup(group)
        if arguments.has("members") { return summary.merging(["members": group.members]) }
        if arguments.has("history") { return summary.merging(["history": group.history]) }
        if arguments.has("state") { return summary }
        let offsets = try await rows(of: group, admin)
        return summary.merging(["offsets": offsets])
    }

    private func describe(
        _ group: GroupDescription, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        if let notice = GroupReport.notice(of: group.id, state: group.state) {
            if notice.isError {
                host.output.error(notice.text)
            } else {
                host.output.line(notice.text)
            }
        }
        guard group.state != "Dead" else { return }
        let verbose = arguments.has("verbose")
        var lines: [String]
        if arguments.has("members") {
            lines = GroupReport.members(group, verbose: verbose)
        } else if arguments.has("history") {
            guard !group.history.isEmpty else { return }
            lines = GroupReport.history(group)
        } else if arguments.has("state") {
            lines = GroupReport.state(group, verbose: verbose)
        } else {
            let rows = try await rows(of: group, admin)
            guard !rows.isEmpty else { return }
            lines = GroupReport.offsets(
                rows, verbose: verbose, lagTime: arguments.has("lag-time"))
        }
        host.output.line()
        for line in lines { host.output.line(line) }
    }

    /// Returns the rows of the offsets table. Members with the most partitions come first. Committed offsets of
    /// unassigned partitions come last.
    private func rows(
        of group: GroupDescription, _ admin: Admin
    ) async throws(ToolFailure) -> [GroupReport.OffsetRow] {
        let committed = try await requireSuccess(
            await offsets.committedOffsets(of: group.id, admin))
        var rows: [GroupReport.OffsetRow] = []
        var seen: Set<TopicPartition> = []
        let busiest = group.members.sorted {
            ($0.assignment?.count ?? 0) > ($1.assignment?.count ?? 0)
        }
        for member in busiest {
            for partition in (member.assignment ?? []).sorted() {
                seen.insert(partition)
                rows.append(
                    GroupReport.OffsetRow(
                        group: group.id, partition: partition, committed: committed[partition],
                        consumerID: member.id.text, host: member.host.text,
                        clientID: member.clientID.text))
            }
        }
        for partition in committed.keys.sorted() where !seen.contains(partition) {
            rows.append(
                GroupReport.OffsetRow(
                    group: group.id, partition: partition, committed: committed[partition]))
        }
        let ends = try await offsets.logOffsets(
            .latest, of: rows.compactMap(\.partition), in: group.id, admin)
        for index in rows.indices {
            rows[index].logEndOffset = rows[index].partition.flatMap { ends[$0] }
        }
        if arguments.has("lag-time") { try await addLagTimes(to: &rows, admin) }
        return rows
    }

    /// Sets each row's time lag, by fetching the record at the committed offset and computing its age.
    private func addLagTimes(
        to rows: inout [GroupReport.OffsetRow], _ admin: Admin
    ) async throws(ToolFailure) {
        let behind = rows.compactMap { row -> (TopicPartition, Offset)? in
            guard let partition = row.partition, let committed = row.committed else { return nil }
            return (row.lag ?? 0) > 0 ? (partition, committed.offset) : nil
        }
        let now = await admin.wallTime()
        let times = await admin.recordTimestamps(behind)
        for index in rows.indices {
            guard let partition = rows[index].partition, let lag = rows[index].lag else { continue }
            if lag <= 0 { rows[index].lagTime = 0 }
            guard let time = times[partition] else { continue }
            rows[index].lagTime = max(0, (now - time).inMilliseconds / 1_000)
        }
    }
}
