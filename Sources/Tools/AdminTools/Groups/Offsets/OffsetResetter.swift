internal import ClientRuntime
internal import Model
internal import ToolKit

/// The `--reset-offsets` action of `kafka-consumer-groups`. It sets the committed offsets of inactive groups, or prints
/// the new offsets in a dry run.
package struct OffsetResetter {
    static let flags = [
        Flag("topic", .values("topic[:0,1]"), "A topic, optionally with partitions. Repeatable."),
        Flag("all-topics", "Apply to all topics for which the group has offsets."),
        Flag("to-earliest", "Reset to the earliest offset."),
        Flag("to-latest", "Reset to the latest offset."),
        Flag("to-current", "Reset to the current offset."),
        Flag("to-offset", .value("offset"), "Reset to this offset."),
        Flag("shift-by", .value("n"), "Shift the current offset by n, which may be negative."),
        Flag(
            "to-datetime", .value("time"),
            "Reset to the offset at this time, such as 2026-11-21T10:15:30Z (UTC unless it has a zone)."
        ),
        Flag(
            "by-duration", .value("duration"),
            "Reset to the offset at this duration before now: PnDTnHnMnS"),
        Flag(
            "from-file", .value("file"),
            "Reset to the offsets in a CSV file, as written by --export."),
        Flag("dry-run", "Show the new offsets without applying them. This is the default."),
        Flag("execute", "Apply the new offsets."),
        Flag("export", "Print the new offsets as CSV."),
    ]

    /// The reset strategy, which determines the target offsets.
    enum ResetStrategy: Hashable {
        case earliest
        case latest
        case current
        case offset(Int64)
        case shift(Int64)
        case time(Timestamp)
        case duration(Duration)
        case file(String)
    }

    let arguments: Arguments
    let host: ToolContext
    private(set) var method: ResetStrategy
    /// The offsets of the groups that `run` is resetting.
    private(set) var batch = GroupOffsetBatch()
    /// The partitions of `--topic`, once `run` has resolved them.
    private(set) var namedPartitions: [TopicPartition]?

    private static let methods = [
        "to-earliest", "to-latest", "to-current", "to-offset", "shift-by", "to-datetime",
        "by-duration", "from-file",
    ]

    init(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure) {
        self.arguments = arguments
        self.host = host
        try arguments.checkMutuallyExclusive("dry-run", "execute")
        try arguments.checkMutuallyExclusive("topic", "all-topics")
        let given = Self.methods.filter(arguments.has)
        guard given.count == 1 else {
            throw .usage(
                "Option \"[reset-offsets]\" takes exactly one of these options: "
                    + Self.methods.map { "[\($0)]" }.joined(separator: ", "))
        }
        method = try Self.method(given[0], arguments)
        if case .file = method { return }
        guard arguments.has("topic") || arguments.has("all-topics") else {
            throw .usage(
                "One of the reset scopes should be defined: --all-topics, --topic.")
        }
    }

    /// Parses the reset strategy that `flag` selects.
    static func method(
        _ flag: String, _ arguments: Arguments
    ) throws(ToolFailure) -> ResetStrategy {
        switch flag {
        case "to-earliest": return .earliest
        case "to-latest": return .latest
        case "to-current": return .current
        case "to-offset": return .offset(try arguments.number(flag) ?? 0)
        case "shift-by": return .shift(try arguments.number(flag) ?? 0)
        case "to-datetime":
            return .time(try TimestampFormat.parse(try arguments.required(flag), ofFlag: flag))
        case "by-duration":
            let text = try arguments.required(flag)
            guard let length = ISO8601Duration.parse(text) else {
                throw .failed("Text cannot be parsed to a Duration: \(text); write PnDTnHnMnS")
            }
            return .duration(length)
        default: return .file(try arguments.required(flag))
        }
    }

    typealias Plan = [(group: Identifier, partition: TopicPartition, offset: Offset)]

    func run(
        _ admin: Admin, of handler: some GroupOffsetResetHandler = ConsumerGroupOffsetResetHandler()
    ) async throws(ToolFailure) -> Int32 {
        if !["execute", "dry-run", "export"].contains(where: arguments.has) {
            host.output.error("WARN: No offsets will be reset, because --execute is missing.")
        }
        let groups = try await handler.kind.selectedGroups(arguments, admin)
        let plans = try filePlans(groups)
        var (plan, resetter, handler) = (Plan(), self, handler)
        for (position, group) in groups.enumerated() {
            if let ids = groups.groupBatch(startingAt: position) {
                await handler.loadStates(of: ids, admin)
                try await resetter.loadOffsets(of: ids, plans, admin)
            }
            guard try await isInactive(group, admin, handler),
                let offsets = try await resetter.offsets(of: group, plans, admin, handler)
            else { continue }
            if arguments.has("execute") {
                try await set(offsets, group, admin)
                try await handler.finishReset(group, admin)
            }
            plan += offsets.sorted { $0.key < $1.key }.map { (group, $0.key, $0.value) }
        }
        if arguments.has("export") {
            let namedGroups = arguments.identifiers("group").count
            for line in GroupReport.csv(plan, groups: namedGroups) { host.output.line(line) }
            host.output.line()
        } else {
            host.output.line()
            for line in GroupReport.reset(plan, groups: groups, kind: handler.kind) {
                host.output.line(line)
            }
        }
        let isFileUnused = plans.map { plans in groups.allSatisfy { plans[$0] == nil } } ?? false
        return isFileUnused ? ExitCode.failure : ExitCode.success
    }

    /// Loads the committed offsets of groups, and the log offsets that the reset strategy needs for them.
    private mutating func loadOffsets(
        of groups: [Identifier], _ plans: [Identifier: [TopicPartition: Offset]]?, _ admin: Admin
    ) async throws(ToolFailure) {
        batch = GroupOffsetBatch()
        guard groups.count > 1 else { return }
        if case .duration(let length) = method {
            method = .time(await Self.time(ago: length, admin))
        }
        let specs: [OffsetSpec] =
            switch method {
            case .earliest: [.earliest]
            case .latest, .current: [.latest]
            case .time(let time): [.timestamp(time), .latest]
            case .offset, .shift, .file, .duration: [.earliest, .latest]
            }
        let named = try await selectedPartitions([:], admin)
        if arguments.has("topic") { namedPartitions = named }
        let needed = groups.map { ($0, plans?[$0]?.keys.sorted() ?? named) }
        batch = try await GroupOffsetBatch(
            assignments: Dictionary(needed) { $1 },
            addsCommitted: plans == nil && namedPartitions == nil, specs: specs, admin)
    }

    /// Returns a group's target offsets, taken from the `--from-file` plan or computed from the group's committed
    /// offsets. Prints an error and returns nil if the group cannot be reset.
    private func offsets(
        of group: Identifier, _ plans: [Identifier: [TopicPartition: Offset]]?, _ admin: Admin,
        _ handler: some GroupOffsetResetHandler
    ) async throws(ToolFailure) -> [TopicPartition: Offset]? {
        if let plans {
            guard let mine = plans[group] else {
                host.output.line("\nError: No reset plan for group \(group) found")
                return nil
            }
            return try await plannedOffsets(mine, admin)
        }
        let committed = try await requireSuccess(
            await handler.committed(by: group, in: batch, admin), errorPrefix: "Error: ")
        let wanted = try await selectedPartitions(committed, admin)
        if let objection = handler.rejectionReason(for: wanted, of: group, committed: committed) {
            host.output.line("\nError: \(objection)")
            return nil
        }
        return try await offsets(of: wanted, committed, admin)
    }

    /// Returns the `--from-file` target offsets, clamped to each log's range. Throws if a partition does not exist.
    func plannedOffsets(
        _ plan: [TopicPartition: Offset], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        if batch.loadedOffsets(.latest, of: Array(plan.keys)) == nil {
            _ = try await Self.resolveExistingPartitions(
                plan.keys.sorted().map { "\($0.topic):\($0.partition)" }, admin)
        }
        return try await clampToLogRange(plan, admin)
    }

    /// Returns true if the group has no members, and prints an error otherwise. Active members would overwrite the new
    /// offsets.
    private func isInactive(
        _ group: Identifier, _ admin: Admin, _ handler: some GroupOffsetResetHandler
    ) async throws(ToolFailure) -> Bool {
        let state: String
        do {
            state = try await handler.state(of: group, admin)
        } catch .rejected(.groupIdNotFound, _) {
            return true
        } catch {
            throw .failed("Error: \(error.description)")
        }
        guard state != "Empty", state != "Dead" else { return true }
        host.output.line(
            "\nError: Assignments can only be reset if the group '\(group)' is inactive, but the "
                + "current state is \(state).")
        return false
    }

    private func set(
        _ offsets: [TopicPartition: Offset], _ group: Identifier, _ admin: Admin
    ) async throws(ToolFailure) {
        let committed = offsets.mapValues { CommittedOffset($0) }
        let results = try await requireSuccess(
            await admin.alterGroupOffsets(group, committed), errorPrefix: "Error: ")
        for (partition, failure) in results {
            if let failure { throw .failed("Error: \(group) \(partition): \(failure.description)") }
        }
    }
}
