internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-share-groups` tool, which lists, describes and deletes share groups and manages their offsets.
package enum ShareGroupCommand: Tool {
    package static let name = "share-groups"
    package static let summary = "List, describe or delete share groups; reset offsets."
    package static let flags =
        [
            Flag.bootstrapServer, Flag.commandConfig,
            GroupFlags.timeout,
            Flag("list", "List share groups."),
            GroupFlags.describe,
            GroupFlags.delete,
            Flag(
                "delete-offsets",
                "Delete the start offsets of topics in a group that has no members."),
            GroupFlags.resetOffsets,
            Flag(
                "skip", .value("offset"),
                "Reject this unfinished record of --topic topic:partition, so that its key continues."
            ),
            Flag.json(with: "--list", "--describe"),
            GroupFlags.group,
            Flag("all-groups", "Apply to all share groups."),
            GroupFlags.offsets,
            GroupFlags.members,
            GroupFlags.state,
            GroupFlags.verbose,
        ] + ShareOffsetResetter.flags

    private static let actions = [
        "list", "describe", "delete", "reset-offsets", "delete-offsets",
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard !arguments.has("skip") else { return try await skip(arguments, host) }
        let action = try arguments.exactlyOne(of: actions)
        try check(arguments, action)
        // Validate the arguments before connecting to the cluster.
        let resetter =
            action == "reset-offsets" ? try ShareOffsetResetter(arguments, host) : nil
        let filter = action == "list" ? try GroupKind.share.filter(arguments) : GroupKind.Filter()
        let admin = try await host.admin(arguments, limit: try arguments.groupTimeout())
        let code: Int32
        switch action {
        case "list": code = try await GroupKind.share.printList(filter, arguments, admin, host)
        case "describe": code = try await describe(arguments, admin, host)
        case "delete": code = try await delete(arguments, admin, host)
        case "delete-offsets": code = try await deleteOffsets(arguments, admin, host)
        default: code = try await resetter?.run(admin) ?? ExitCode.failure
        }
        await admin.close()
        return code
    }

    private static func check(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        try arguments.checkGroups()
        let hasGroup = arguments.has("group")
        switch action {
        case "describe": try arguments.checkDescribeOptions()
        case "delete":
            guard hasGroup || arguments.has("all-groups") else {
                throw .usage("Option [delete] takes the options [group] or [all-groups].")
            }
            guard !arguments.has("topic"), !arguments.has("all-topics") else {
                throw .usage("Option [delete] does not take the options [topic] or [all-topics].")
            }
        case "delete-offsets":
            guard hasGroup, arguments.has("topic") else {
                throw .usage(
                    "Option [delete-offsets] takes the following options: [group], [topic]")
            }
        default: break
        }
        if ["reset-offsets", "delete-offsets"].contains(action),
            arguments.identifiers("group").count > 1
        {
            throw .usage("Option [\(action)] supports one share group at a time.")
        }
    }

    // MARK: Describing

    private static func describe(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let names = Set(try await GroupKind.share.selectedGroups(arguments, admin)).sorted()
        let verbose = arguments.has("verbose")
        var (allSucceeded, isComplete) = (true, true)
        var groups: [JSONValue] = []
        var batch = ShareGroupBatch()
        for (position, name) in names.enumerated() {
            if let ids = names.groupBatch(startingAt: position) {
                let hasOffsets = !arguments.has("members") && !arguments.has("state")
                batch = await ShareGroupBatch(ids, withOffsets: hasOffsets, admin)
            }
            let group: GroupDescription
            do {
                group = try await batch.description(of: name, admin)
            } catch .rejected(.groupIdNotFound, _) {
                host.output.failure(
                    "\nError: Share group '\(name)' does not exist.", isJSON: arguments.isJSON)
                allSucceeded = false
                continue
            } catch {
                throw .failed("Error: \(error.description)")
            }
            if arguments.isJSON {
                groups.append(try await json(group, batch, arguments, admin, host, &isComplete))
                continue
            }
            let lines: [String]
            if arguments.has("members") {
                printNotice(group, host)
                guard !group.members.isEmpty else { continue }
                lines = ShareGroupReport.members(group, verbose: verbose)
            } else if arguments.has("state") {
                printNotice(group, host)
                lines = ShareGroupReport.state(group, verbose: verbose)
            } else {
                let offsets = try await requireSuccess(
                    await batch.offsets(of: name, admin), errorPrefix: "Error: ")
                let delivery = await delivery(of: group, offsets, admin, host, &isComplete)
                lines =
                    ShareGroupReport.offsets(name, offsets, verbose: verbose)
                    + (delivery.map { ShareDeliveryReport.lines(name, $0) } ?? [])
            }
            host.output.line()
            for line in lines { host.output.line(line) }
        }
        if arguments.isJSON { host.output.json(["groups": groups]) }
        return isComplete ? arguments.exitCode(allSucceeded: allSucceeded) : ExitCode.failure
    }

    /// Returns the unfinished records of a group with key order or delayed retries. For each failure, this method
    /// prints an error and clears `isComplete`.
    private static func delivery(
        of group: GroupDescription, _ offsets: [TopicPartition: ShareOffset], _ admin: Admin,
        _ host: ToolContext, _ isComplete: inout Bool
    ) async -> ShareDelivery? {
        let begun = offsets.filter { $0.value.start != nil }.map(\.key)
        let delivery: ShareDelivery?
        do {
            delivery = try await admin.describeShareDelivery(
                group.id, in: begun, through: group.coordinator.id)
        } catch {
            host.output.error(
                "Error: The unfinished records of share group \(group.id) are unknown: \(error.description)"
            )
            isComplete = false
            return nil
        }
        for (partition, error) in delivery?.failures ?? [] {
            host.output.error(
                "Error: The unfinished records of \(partition) are unknown: \(error.description)")
            isComplete = false
        }
        return delivery
    }

    /// Returns the JSON output of `--describe` for a share group. The flags select which details it contains.
    private static func json(
        _ group: GroupDescription, _ batch: ShareGroupBatch, _ arguments: Arguments, _ admin: Admin,
        _ host: ToolContext, _ isComplete: inout Bool
    ) async throws(ToolFailure) -> JSONValue {
        let summary = GroupJSON.shareGroup(group)
        if arguments.has("members") { return summary.merging(["members": group.members]) }
        if arguments.has("state") { return summary }
        let offsets = try await requireSuccess(
            await batch.offsets(of: group.id, admin), errorPrefix: "Error: ")
        let json = summary.merging(["offsets": GroupJSON.shareOffsets(offsets)])
        guard let delivery = await delivery(of: group, offsets, admin, host, &isComplete) else {
            return json
        }
        return json.merging(["delivery": delivery.jsonValue])
    }

    private static func printNotice(_ group: GroupDescription, _ host: ToolContext) {
        if let notice = ShareGroupReport.notice(of: group) { host.output.error(notice) }
    }

    // MARK: Skipping

    private static func skip(
        _ arguments: Arguments, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        for other in actions + ["all-groups", "dry-run"] {
            try arguments.checkMutuallyExclusive("skip", other)
        }
        let (groups, topics) = (arguments.identifiers("group"), arguments.identifiers("topic"))
        let parts = topics.count == 1 ? topics[0].text.split(separator: ":") : []
        guard groups.count == 1, parts.count == 2, let number = Int32(parts[1]), number >= 0,
            arguments.values("skip").count == 1,
            let offset = try arguments.number("skip", in: 0...Int64.max - 1)
        else {
            throw .usage(
                "Option [skip] takes one offset, one [group] and one [topic] as topic:partition.")
        }
        let partition = TopicPartition(Identifier(String(parts[0])), number)
        let admin = try await host.admin(arguments, limit: try arguments.groupTimeout())
        try await requireSuccess(
            await admin.skipShareRecord(Offset(offset), in: partition, of: groups[0]),
            errorPrefix: "Error: ")
        await admin.close()
        host.output.line("Share group \(groups[0]) has skipped offset \(offset) of \(partition).")
        return ExitCode.success
    }

    // MARK: Deleting

    private static func delete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let deletion = GroupDeletion(kind: .share, host: host)
        let (deletable, rejected) = try await deletion.classifySelectedGroups(arguments, admin)
        await deletion.run(deletable, rejected: rejected, admin)
        return ExitCode.success
    }

    private static func deleteOffsets(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let group = try arguments.requiredIdentifier("group")
        let topics = Set(arguments.identifiers("topic")).sorted()
        let results: [(topic: Identifier, failure: ClientError?)]
        do {
            results = try await admin.deleteShareGroupOffsets(group, of: topics)
        } catch {
            host.output.line("\nError: \(error.description)")
            results = topics.map { ($0, error) }
        }
        host.output.line()
        for line in ShareGroupReport.deleted(results) { host.output.line(line) }
        return ExitCode.success
    }
}
