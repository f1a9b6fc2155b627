internal import ClientRuntime
internal import Model
internal import ToolKit

/// The `--reset-offsets` action of `kafka-share-groups`. It sets the start offsets of an empty group, or prints them in
/// a dry run.
package struct ShareOffsetResetter {
    static let flags = OffsetResetter.flags
        .filter { !["shift-by", "by-duration"].contains($0.name) }
        .map { $0.name == "dry-run" ? GroupFlags.dryRun : $0 }
    private static let methods = [
        "from-file", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset",
    ]
    private static let scopes = ["all-topics", "from-file", "topic"]

    private let group: Identifier
    private let arguments: Arguments
    private let host: ToolContext
    private let targets: OffsetResetter

    init(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure) {
        self.arguments = arguments
        self.host = host
        group = try Self.group(arguments)
        try arguments.checkDryRunOrExecute()
        try Self.checkOne(of: Self.scopes, arguments)
        try Self.checkOne(of: Self.methods, arguments)
        targets = try OffsetResetter(arguments, host)
    }

    private static func group(_ arguments: Arguments) throws(ToolFailure) -> Identifier {
        guard let group = arguments.identifier("group") else {
            throw .usage("Option [reset-offsets] takes the option: [group]")
        }
        return group
    }

    private static func checkOne(
        of flags: [String], _ arguments: Arguments
    ) throws(ToolFailure) {
        let given = flags.filter(arguments.has)
        guard given.count != 1 else { return }
        if given.count > 1 { try arguments.checkMutuallyExclusive(given[0], given[1]) }
        throw .usage(
            "Option [reset-offsets] takes one of these options: "
                + flags.map { "[\($0)]" }.joined(separator: ", "))
    }

    func run(_ admin: Admin) async throws(ToolFailure) -> Int32 {
        let current = try await current(admin)
        let offsets: [TopicPartition: Offset]
        if let plans = try targets.filePlans([group]) {
            offsets = try await targets.plannedOffsets(plans[group] ?? [:], admin)
        } else {
            offsets = try await targets.offsets(current, admin)
        }
        if arguments.has("execute") { try await set(offsets, admin) }
        if arguments.has("export") {
            let plan = offsets.sorted { $0.key < $1.key }.map { (group, $0.key, $0.value) }
            for line in GroupReport.csv(plan, groups: 1) { host.output.line(line) }
        } else {
            host.output.line()
            for line in ShareGroupReport.reset(group, offsets) { host.output.line(line) }
        }
        return ExitCode.success
    }

    /// Returns the group's start offsets, and throws if the group has members. An unknown group has no offsets, and the
    /// reset creates it.
    private func current(
        _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: CommittedOffset] {
        do {
            let described = try await admin.describeShareGroup(group)
            guard described.members.isEmpty else {
                throw ToolFailure.failed("Share group '\(group)' is not empty.")
            }
            return try await admin.listShareGroupOffsets(group).compactMapValues { offset in
                offset.start.map { CommittedOffset($0) }
            }
        } catch let failure as ToolFailure {
            throw failure
        } catch ClientError.rejected(.groupIdNotFound, _) {
            return [:]
        } catch {
            throw .failed("Error: \(error)")
        }
    }

    private func set(
        _ offsets: [TopicPartition: Offset], _ admin: Admin
    ) async throws(ToolFailure) {
        let results = try await requireSuccess(
            await admin.alterShareGroupOffsets(group, offsets), errorPrefix: "Error: ")
        for (partition, failure) in results {
            if let failure { throw .failed("Error: \(group) \(partition): \(failure.description)") }
        }
    }
}
