internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The `--describe` action of `kafka-streams-groups`.
struct StreamsGroupDescriber {
    private let arguments: Arguments

    init(_ arguments: Arguments) { self.arguments = arguments }

    func run(_ admin: Admin, _ host: ToolContext) async throws(ToolFailure) -> Int32 {
        let names = try await GroupKind.streams.selectedGroups(arguments, admin)
        var allSucceeded = true
        var groups: [JSONValue] = []
        for name in Set(names).sorted() {
            let group: StreamsGroupDescription
            do {
                if arguments.has("topology") {
                    if try await !printTopology(of: name, admin, host) { allSucceeded = false }
                    continue
                }
                group = try await admin.describeStreamsGroup(name)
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
            await admin.listGroupOffsets(group.id), errorPrefix: "Error: ")
        let sources = group.sourceTopics
        let partitions = Set(group.activePartitions).union(
            committed.keys.filter { sources.contains($0.topic) }
        ).sorted()
        let starts = try await GroupDescriber.lookUpOffsets(partitions, .earliest, admin)
        let ends = try await GroupDescriber.lookUpOffsets(partitions, .latest, admin)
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
