internal import ClientRuntime
internal import Model
internal import Patterns
internal import TextFormats
package import ToolKit

/// The `kafka-consumer-groups` tool, which lists, describes and deletes consumer groups and resets their offsets
/// (Kafka's `ConsumerGroupCommand`).
package enum ConsumerGroupCommand: Tool {
    package static let name = "consumer-groups"
    package static let summary =
        "List, describe or delete consumer groups; show lag; reset offsets."
    package static let flags =
        [
            Flag.bootstrapServer, Flag.commandConfig, Flag.zookeeper,
            GroupFlags.timeout,
            Flag("list", "List consumer groups."),
            GroupFlags.describe,
            GroupFlags.delete,
            Flag(
                "delete-offsets",
                "Delete committed offsets of topics that the group is not subscribed to."),
            GroupFlags.resetOffsets,
            Flag("remove-members", "Remove members from a classic group. Not in Kafka."),
            Flag(
                "validate-regex", .value("regex"),
                "Check that a subscription pattern is valid RE2 syntax."),
            Flag.json(with: "--list", "--describe"),
            GroupFlags.group,
            Flag("all-groups", "Apply to all consumer groups."),
            GroupFlags.offsets,
            GroupFlags.members,
            Flag("member", .values("id"), "With --remove-members: only this member id."),
            Flag("instance", .values("id"), "With --remove-members: only this static member."),
            GroupFlags.state,
            Flag(
                "type", .optional("types"),
                "With --list: show types, or filter by them: classic, consumer."),
            Flag(
                "history", "With --describe: show recent rebalances and their causes. Not in Kafka."
            ),
            GroupFlags.verbose,
            Flag("lag-time", "With --describe: also show the lag in seconds. Not in Kafka."),
        ] + OffsetResetter.flags

    private static let actions = [
        "list", "describe", "delete", "reset-offsets", "delete-offsets", "remove-members",
        "validate-regex",
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let action = try arguments.exactlyOne(of: actions)
        if action == "validate-regex" { return validate(try arguments.required(action), host) }
        try check(arguments, action)
        // Validate the arguments before connecting to the cluster.
        if action == "reset-offsets" { _ = try OffsetResetter(arguments, host) }
        let filter =
            action == "list" ? try GroupKind.consumer.filter(arguments) : GroupKind.Filter()
        let admin = try await host.admin(arguments, limit: try arguments.groupTimeout())
        let code: Int32
        switch action {
        case "list": code = try await GroupKind.consumer.printList(filter, arguments, admin, host)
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
        } catch {
            host.output.line("The regular expression `\(text)` is invalid: \(error).")
        }
        return ExitCode.success
    }

    // MARK: Deleting

    private static func delete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let ids = try await GroupKind.consumer.selectedGroups(arguments, admin)
        await GroupDeletion(kind: .consumer, host: host).run(ids, admin)
        return ExitCode.success
    }

    private static func deleteOffsets(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        try await OffsetDeletion.run(
            of: try arguments.requiredIdentifier("group"), in: arguments.identifiers("topic"),
            admin, host)
    }

    /// Removes group members by member ID or group instance ID. Removes all members if the arguments specify none.
    private static func removeMembers(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        var allSucceeded = true
        for id in try await GroupKind.consumer.selectedGroups(arguments, admin) {
            var names =
                arguments.identifiers("member").map { MemberToRemove.memberID($0) }
                + arguments.identifiers("instance").map { MemberToRemove.instanceID($0) }
            if names.isEmpty {
                let group = try await requireSuccess(await admin.describeGroup(id))
                names = group.members.map { member in
                    member.instanceID.map { .instanceID($0) } ?? .memberID(member.id)
                }
            }
            guard !names.isEmpty else { continue }
            let wanted = names
            let results = try await requireSuccess(
                await admin.removeMembers(wanted, from: id, reason: "removed by an operator"))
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
