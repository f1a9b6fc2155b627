internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The `--describe` action of `kafka-streams-groups`.
final class StreamsGroupDescriber {
    private let arguments: Arguments
    /// The results for the current batch of groups.
    private var descriptions: [Identifier: StreamsGroupDescription] = [:]
    private var offsets = GroupOffsetBatch()

    init(_ arguments: Arguments) { self.arguments = arguments }

    func run(_ admin: Admin, _ host: ToolContext) async throws(ToolFailure) -> Int32 {
        let names = Set(try await GroupKind.streams.selectedGroups(arguments, admin)).sorted()
        var allSucceeded = true
        var groups: [JSONValue] = []
        for (position, name) in names.enumerated() {
            if let batch = names.groupBatch(startingAt: position) { try await load(batch, admin) }
            let group: StreamsGroupDescription
            do {
                if arguments.has("topology") {
                    if try await !printTopology(of: name, admin, host) { allSucceeded = false }
                    continue
                }
                group = try await description(of: name, admin)
            } catch .rejected(.groupIdNotFound, _) {
                host.output.failure(
                    "\nError: Streams group '\(name)' does not exist.", isJSON: arguments.isJSON)
                allSucceeded = false
                continue
            } catch {
                throw .failed("Error: \(error.description)")
            }
            if arguments.isJSON {
                groups.append(try await json(group, admin))
                continue
            }
            if group.state == "Empty", arguments.has("state") {
                host.output.line("\nError: Streams group '\(name)' has no active members.")
            }
            for line in try await lines(group, admin) { host.output.line(line) }
        }
        if arguments.isJSON { host.output.json(["groups": groups]) }
        return allSucceeded ? ExitCode.success : ExitCode.failure
    }

    private func load(_ ids: [Identifier], _ admin: Admin) async throws(ToolFailure) {
        guard !arguments.has("topology") else { return }
        descriptions = await admin.describeStreamsGroups(ids)
        guard !arguments.has("members"), !arguments.has("state") else { return }
        offsets = try await GroupOffsetBatch(
            assignments: descriptions.mapValues { Array($0.activePartitions) },
            specs: [.earliest, .latest], admin)
    }

    private func description(
        of id: Identifier, _ admin: Admin
    ) async throws(ClientError) -> StreamsGroupDescription {
        if let group = descriptions[id] { return group }
        return try await admin.describeStreamsGroup(id)
    }

    /// Prints a group's topology description. Returns false if the broker has no description.
    private func printTopology(
        of group: Identifier, _ admin: Admin, _ host: ToolContext
    ) async throws(ClientError) -> Bool {
        guard let topology = try await admin.describeStreamsTopology(group) else {
            host.output.line(
                "\nError: No topology description is stored for streams group '\(group)'.")
            return false
        }
        for line in StreamsTopologyReport.lines(topology) { host.output.line(line) }
        return true
    }

    /// Returns the JSON output of `--describe` for a streams group. The flags select which details it contains.
    private func json(
        _ group: StreamsGroupDescription, _ admin: Admin
    ) async throws(ToolFailure) -> JSONValue {
        let summary = GroupJSON.streamsGroup(group)
        if arguments.has("members") { return summary.merging(["members": group.members]) }
        if arguments.has("state") { return summary }
        let offsets = try await rows(of: group, admin)
        return summary.merging(["offsets": offsets])
    }

    private func lines(
        _ group: StreamsGroupDescription, _ admin: Admin
    ) async throws(ToolFailure) -> [String] {
        let verbose = arguments.has("verbose")
        if arguments.has("state") { return StreamsGroupReport.state(group, verbose: verbose) }
        guard !group.members.isEmpty else { return [] }
        if arguments.has("members") { return StreamsGroupReport.members(group, verbose: verbose) }
        let active = Set(group.activePartitions)
        let rows = try await rows(of: group, admin).filter { active.contains($0.partition) }
        return StreamsGroupReport.offsets(group.id, rows, verbose: verbose)
    }

    /// Returns a row for each partition of an active task, and for each source topic partition with a committed offset.
    private func rows(
        of group: StreamsGroupDescription, _ admin: Admin
    ) async throws(ToolFailure) -> [StreamsGroupReport.OffsetRow] {
        let committed = try await requireSuccess(
            await offsets.committedOffsets(of: group.id, admin), errorPrefix: "Error: ")
        let sources = group.sourceTopics
        let partitions = Set(group.activePartitions).union(
            committed.keys.filter { sources.contains($0.topic) }
        ).sorted()
        let starts = try await offsets.logOffsets(.earliest, of: partitions, in: group.id, admin)
        let ends = try await offsets.logOffsets(.latest, of: partitions, in: group.id, admin)
        return partitions.map {
            StreamsGroupReport.OffsetRow(
                partition: $0, committed: committed[$0], start: starts[$0], end: ends[$0])
        }
    }
}

extension Admin {
    /// Returns a streams group's committed offsets for its source topics, excluding internal topics.
    func listStreamsInputOffsets(
        _ group: Identifier
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        let sources = try await describeStreamsGroup(group).sourceTopics
        return try await listGroupOffsets(group).filter { sources.contains($0.key.topic) }
    }
}
