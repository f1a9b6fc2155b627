internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-streams-groups` tool, which lists, describes and deletes streams groups and manages their offsets
/// (KIP-1071).
package enum StreamsGroupCommand: Tool {
    package static let name = "streams-groups"
    package static let summary = "List, describe or delete streams groups; reset offsets."
    package static let flags =
        [
            Flag.bootstrapServer, Flag.commandConfig,
            GroupFlags.timeout,
            Flag("list", "List streams groups."),
            GroupFlags.describe,
            GroupFlags.delete,
            Flag("delete-offsets", "Delete committed offsets of a group that has no members."),
            GroupFlags.resetOffsets,
            Flag.json(with: "--list", "--describe"),
            GroupFlags.group,
            Flag("all-groups", "Apply to all streams groups."),
            GroupFlags.offsets,
            GroupFlags.members,
            GroupFlags.state,
            GroupFlags.verbose,
            Flag(
                "topology",
                "With --describe: print the application's sources, processors and sinks."),
            Flag(
                "input-topic", .values("topic[:0,1]"),
                "An input topic, optionally with partitions. Repeatable."),
            Flag("all-input-topics", "Apply to all input topics."),
            Flag(
                "delete-all-internal-topics",
                "With --delete or --reset-offsets: also delete the application's internal topics."),
            Flag(
                "delete-internal-topic", .values("topic"),
                "With --reset-offsets: also delete this internal topic."),
        ]
        + OffsetResetter.flags.filter {
            !["topic", "all-topics", "dry-run"].contains($0.name)
        } + [GroupFlags.dryRun]

    private static let actions = [
        "list", "describe", "delete", "reset-offsets", "delete-offsets",
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let action = try arguments.exactlyOne(of: actions)
        try check(arguments, action)
        // Validate the arguments before connecting to the cluster.
        let resetter = action == "reset-offsets" ? try resetter(arguments, host) : nil
        let filter = action == "list" ? try GroupKind.streams.filter(arguments) : GroupKind.Filter()
        let admin = try await host.admin(arguments, limit: try arguments.groupTimeout())
        let code: Int32
        switch action {
        case "list": code = try await GroupKind.streams.printList(filter, arguments, admin, host)
        case "describe": code = try await StreamsGroupDescriber(arguments).run(admin, host)
        case "delete": code = try await delete(arguments, admin, host)
        case "delete-offsets": code = try await deleteOffsets(arguments, admin, host)
        default:
            let handler = StreamsGroupOffsetResetHandler(arguments: arguments, host: host)
            code = try await resetter?.run(admin, of: handler) ?? ExitCode.failure
        }
        await admin.close()
        return code
    }

    // MARK: Flags

    private static func check(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        try arguments.checkGroups()
        try checkTopologyFlag(arguments, action)
        let hasTopic = arguments.has("input-topic") || arguments.has("all-input-topics")
        switch action {
        case "describe": try arguments.checkDescribeOptions()
        case "delete":
            try arguments.requireGroups(for: action)
            guard !hasTopic else {
                throw .usage(
                    "Kafka Streams does not support topic-specific offset deletion from a streams "
                        + "group.")
            }
        case "delete-offsets":
            guard hasTopic, arguments.has("group") else {
                throw .usage(
                    "Option [delete-offsets] takes the [group] and one of these options: "
                        + "[all-input-topics], [input-topic]")
            }
            guard arguments.identifiers("group").count == 1 else {
                throw .usage("Option [delete-offsets] supports only one [group] at a time.")
            }
        case "reset-offsets": try arguments.requireGroups(for: action)
        default: break
        }
        try checkInternalTopics(arguments, action)
    }

    private static func checkTopologyFlag(
        _ arguments: Arguments, _ action: String
    ) throws(ToolFailure) {
        guard arguments.has("topology") else { return }
        guard action == "describe",
            !["members", "offsets", "state", "json"].contains(where: arguments.has)
        else {
            throw .usage(
                "Option [topology] takes [describe], and none of these options: [json], [members], "
                    + "[offsets], [state]")
        }
    }

    private static func checkInternalTopics(
        _ arguments: Arguments, _ action: String
    ) throws(ToolFailure) {
        let isReset = action == "reset-offsets" && arguments.has("execute")
        guard !arguments.has("delete-all-internal-topics") || isReset || action == "delete" else {
            throw .usage(
                "Option [delete-all-internal-topics] takes one of these options: [delete], "
                    + "[reset-offsets] with [execute]")
        }
        guard !arguments.has("delete-internal-topic") || isReset else {
            throw .usage(
                "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.")
        }
    }

    /// Creates the `OffsetResetter`, renaming `--input-topic` and `--all-input-topics` to the flags that it expects.
    private static func resetter(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> OffsetResetter {
        try arguments.checkDryRunOrExecute()
        return try OffsetResetter(
            arguments.renaming("input-topic", to: "topic")
                .renaming("all-input-topics", to: "all-topics"), host)
    }

    // MARK: Deleting

    private static func delete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let deletion = GroupDeletion(kind: .streams, host: host)
        let (deletable, rejected) = try await deletion.classifySelectedGroups(arguments, admin)
        // Look up the internal topics first, because a deleted group no longer has a topology that lists them.
        var topics: [(group: Identifier, topics: [Identifier])] = []
        if arguments.has("delete-all-internal-topics") {
            let internalTopics = StreamsInternalTopics(host: host)
            for group in deletable {
                let found = try await internalTopics.all(of: group, admin)
                if !found.isEmpty { topics.append((group, found)) }
            }
        }
        let deleted = await deletion.run(deletable, rejected: rejected, admin)
        await StreamsInternalTopics(host: host).delete(
            topics.filter { deleted.contains($0.group) }, admin)
        return ExitCode.success
    }

    private static func deleteOffsets(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let group = try arguments.requiredIdentifier("group")
        guard arguments.has("all-input-topics") else {
            return try await OffsetDeletion.run(
                of: group, in: arguments.identifiers("input-topic"), admin, host)
        }
        let committed = try await requireSuccess(
            await admin.listStreamsInputOffsets(group), errorPrefix: "\nError: ")
        return try await OffsetDeletion.run(of: group, committed.keys.sorted(), admin, host)
    }
}

/// The offset reset operations for streams groups.
struct StreamsGroupOffsetResetHandler: GroupOffsetResetHandler {
    let kind = GroupKind.streams
    let arguments: Arguments
    let host: ToolContext
    var states: [Identifier: String] = [:]

    mutating func loadStates(of groups: [Identifier], _ admin: Admin) async {
        states = await admin.describeStreamsGroups(groups).mapValues(\.state)
    }

    func state(of group: Identifier, _ admin: Admin) async throws(ClientError) -> String {
        if let state = states[group] { return state }
        return try await admin.describeStreamsGroup(group).state
    }

    /// Returns the group's committed offsets. With `--all-input-topics`, returns only those of source topics, so that
    /// internal topics are reset only if the user specifies them.
    func committed(
        by group: Identifier, in batch: GroupOffsetBatch, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        arguments.has("all-input-topics")
            ? try await admin.listStreamsInputOffsets(group)
            : try await batch.committedOffsets(of: group, admin)
    }

    func rejectionReason(
        for partitions: [TopicPartition], of group: Identifier,
        committed: [TopicPartition: CommittedOffset]
    ) -> String? {
        partitions.allSatisfy { committed[$0] != nil }
            ? nil : "One or more topics are not part of the group '\(group)'."
    }

    func finishReset(_ group: Identifier, _ admin: Admin) async throws(ToolFailure) {
        let topics = StreamsInternalTopics(host: host)
        let named = arguments.identifiers("delete-internal-topic")
        guard arguments.has("delete-all-internal-topics") || !named.isEmpty else { return }
        let all = try await topics.all(of: group, admin)
        guard !arguments.has("delete-all-internal-topics") else {
            return await topics.delete(all, of: group, admin)
        }
        // A topic that the user names may not be an internal topic, and must then not be deleted.
        for topic in named where !all.contains(topic) {
            topics.reportNonInternalTopic(topic, of: group)
        }
        await topics.delete(named.filter(all.contains), of: group, admin)
    }
}
