internal import Client
internal import Model
internal import Patterns

/// The `kafka-consumer-groups` tool, which lists, describes and deletes consumer groups and resets their offsets
/// (Kafka's `ConsumerGroupCommand`).
enum ConsumerGroupCommand: Tool {
    static let name = "consumer-groups"
    static let summary = "List, describe or delete consumer groups; show lag; reset offsets."
    static let flags =
        [
            Flag.bootstrapServer, Flag.commandConfig, Flag.zookeeper,
            Flag("timeout", .value("ms"), "How long to wait for the cluster. Default: 30000."),
            Flag("list", "List consumer groups."),
            Flag("describe", "Describe groups, including offsets and lag."),
            Flag("delete", "Delete groups that have no members."),
            Flag(
                "delete-offsets",
                "Delete committed offsets of topics that the group is not subscribed to."),
            Flag("reset-offsets", "Reset the offsets of groups that have no members."),
            Flag("remove-members", "Remove members from a classic group. Not in Kafka."),
            Flag(
                "validate-regex", .value("regex"),
                "Check that a subscription pattern is valid RE2 syntax."),
            Flag.json(with: "--list", "--describe"),
            Flag("group", .values("id"), "A group id. Repeatable."),
            Flag("all-groups", "Apply to all consumer groups."),
            Flag("offsets", "With --describe: show offsets and lag. This is the default view."),
            Flag("members", "With --describe: show the members and their assignments."),
            Flag("member", .values("id"), "With --remove-members: only this member id."),
            Flag("instance", .values("id"), "With --remove-members: only this static member."),
            Flag(
                "state", .optional("states"),
                "With --describe: show the group state. With --list: show states, or filter by them."
            ),
            Flag(
                "type", .optional("types"),
                "With --list: show types, or filter by them: classic, consumer."),
            Flag(
                "history", "With --describe: show recent rebalances and their causes. Not in Kafka."
            ),
            Flag("verbose", "With --describe: show more columns."),
            Flag("lag-time", "With --describe: also show the lag in seconds. Not in Kafka."),
        ] + OffsetResetter.flags

    private static let actions = [
        "list", "describe", "delete", "reset-offsets", "delete-offsets", "remove-members",
        "validate-regex",
    ]

    static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let action = try arguments.exactlyOne(of: actions)
        if action == "validate-regex" { return validate(try arguments.required(action), host) }
        try check(arguments, action)
        // Validate the arguments before connecting to the cluster.
        if action == "reset-offsets" { _ = try OffsetResetter(arguments, host) }
        if action == "list" { _ = try (parseChoices("state", states, arguments), types(arguments)) }
        let limit = try arguments.number("timeout", in: 1...Int64(Int32.max)) ?? 30_000
        let admin = try await host.admin(arguments, limit: .milliseconds(limit))
        let code: Int32
        switch action {
        case "list": code = try await list(arguments, admin, host)
        case "describe": code = try await GroupDescriber(arguments).run(admin, host)
        case "delete": code = try await delete(arguments, admin, host)
        case "delete-offsets": code = try await deleteOffsets(arguments, admin, host)
        case "remove-members": code = try await removeMembers(arguments, admin, host)
        default: code = try await OffsetResetter(arguments, host).run(admin)
        }
        await admin.close()
        return code
    }

    private static func check(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        try arguments.checkGroups()
        if action != "list", !arguments.has("group"), !arguments.has("all-groups") {
            throw .usage("Option \"[\(action)]\" takes one of these options: [all-groups], [group]")
        }
        let views = ["offsets", "members", "state", "history"].filter(arguments.has)
        if action == "describe", views.count > 1 {
            throw .usage(
                "Option \"[describe]\" takes at most one of these options: [members], [offsets], "
                    + "[state], [history]")
        }
        if action == "delete", arguments.has("topic") {
            throw .usage(
                "The consumer does not support topic-specific offset deletion from a consumer group."
            )
        }
        if action == "delete-offsets" {
            guard arguments.has("topic"), arguments.has("group") else {
                throw .usage(
                    "Option \"[delete-offsets]\" takes the following options: [topic], [group]")
            }
        }
    }

    private static func validate(_ text: String, _ host: ToolContext) -> Int32 {
        do throws(PatternError) {
            // Validate with the same regular expression library that the broker uses.
            _ = try Patterns.TopicPattern.compile(text)
            host.output.line("The regular expression `\(text)` is valid.")
            return ExitCode.success
        } catch {
            host.output.line("The regular expression `\(text)` is invalid: \(error).")
            return ExitCode.failure
        }
    }

    /// Returns the groups that `--group` or `--all-groups` selects. A comma is part of a group ID, not a separator.
    static func groups(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> [Identifier] {
        guard arguments.has("all-groups") else { return arguments.identifiers("group") }
        let all = try await mapClientError { () async throws(ClientError) in
            try await admin.listGroups()
        }
        return all.filter(GroupsCommand.isConsumerGroup).map(\.id)
    }

    // MARK: Listing

    /// The valid consumer group states, in Kafka's spelling.
    private static let states = [
        "Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling",
        "Dead",
    ]

    private static func list(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let states = try parseChoices("state", states, arguments)
        let types = try types(arguments)
        let groups = try await mapClientError { () async throws(ClientError) in
            try await admin.listGroups(states: states, types: types)
        }.filter(GroupsCommand.isConsumerGroup)
        if arguments.isJSON {
            host.output.json(["groups": groups])
            return ExitCode.success
        }
        guard arguments.has("state") || arguments.has("type") else {
            for group in groups { host.output.line(group.id.text) }
            return ExitCode.success
        }
        let lines = GroupReport.list(
            groups, types: arguments.has("type"), states: arguments.has("state"))
        for line in lines { host.output.line(line) }
        return ExitCode.success
    }

    private static func types(_ arguments: Arguments) throws(ToolFailure) -> [String] {
        try parseChoices("type", ["Classic", "Consumer"], arguments)
    }

    /// Parses a flag's comma-separated list, ignoring case, and returns the values as `known` spells them. Throws a
    /// usage error for an unknown value.
    static func parseChoices(
        _ flag: String, _ known: [String], _ arguments: Arguments
    ) throws(ToolFailure) -> [String] {
        guard let text = arguments.value(flag), !text.isEmpty else { return [] }
        var chosen: [String] = []
        for part in text.split(separator: ",") {
            let word = part.drop { $0 == " " }.lowercased()
            guard let name = known.first(where: { $0.lowercased() == word }) else {
                throw .usage(
                    "Invalid \(flag) list '\(text)'. Valid \(flag)s are: "
                        + known.joined(separator: ", "))
            }
            chosen.append(name)
        }
        return chosen
    }

    // MARK: Deleting

    private static func delete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let ids = try await groups(arguments, admin)
        return await GroupDeletion(kind: "consumer", host: host).run(ids, admin).code
    }

    private static func deleteOffsets(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        try await OffsetDeletion.run(
            of: try arguments.requiredIdentifier("group"), in: arguments.identifiers("topic"),
            admin, host)
    }

    /// Removes members by member ID or group instance ID. Removes all members if the arguments name none.
    private static func removeMembers(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        var allSucceeded = true
        for id in try await groups(arguments, admin) {
            var names =
                arguments.identifiers("member").map { MemberToRemove.memberID($0) }
                + arguments.identifiers("instance").map { MemberToRemove.instanceID($0) }
            if names.isEmpty {
                let group = try await mapClientError { () async throws(ClientError) in
                    try await admin.describeGroup(id)
                }
                names = group.members.map { member in
                    member.instanceID.map { .instanceID($0) } ?? .memberID(member.id)
                }
            }
            guard !names.isEmpty else { continue }
            let wanted = names
            let results = try await mapClientError { () async throws(ClientError) in
                try await admin.removeMembers(wanted, from: id, reason: "removed by an operator")
            }
            for (member, failure) in results {
                allSucceeded = allSucceeded && failure == nil
                let name: String
                switch member {
                case .memberID(let id), .instanceID(let id): name = id.text
                }
                host.output.line(
                    "\(id) \(name) " + (failure.map { "Error: \($0.description)" } ?? "Removed"))
            }
        }
        return allSucceeded ? ExitCode.success : ExitCode.failure
    }
}
