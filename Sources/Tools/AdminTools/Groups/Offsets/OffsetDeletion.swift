internal import ClientRuntime
internal import Model
internal import ToolKit

/// The `--delete-offsets` action for groups that commit per-partition offsets.
enum OffsetDeletion {
    /// Deletes a group's committed offsets for the given topics or partitions.
    static func run(
        of group: Identifier, in topics: [Identifier], _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let (known, unknown) = try await OffsetResetter.partitions(of: topics, admin)
        return try await run(of: group, known, unknown: unknown, admin, host)
    }

    /// Deletes a group's committed offsets for `partitions`, prints the results and returns the exit code.
    ///
    /// - Parameter unknown: The partitions or topics that do not exist. They are reported as errors in the result
    ///   table.
    static func run(
        of group: Identifier, _ partitions: [TopicPartition],
        unknown: [(topic: Identifier, partition: Int32?)] = [], _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        var rows: [(topic: Identifier, partition: Int32?, failure: ClientError?)] = unknown.map {
            ($0.topic, $0.partition, .rejected(.unknownTopicOrPartition, message: nil))
        }
        // As in Kafka, only the errors of the coordinator change the summary.
        var allSucceeded = true
        if !partitions.isEmpty {
            let results = try await requireSuccess(
                await admin.deleteGroupOffsets(group, of: partitions), errorPrefix: "\nError: ")
            rows += results.map { ($0.partition.topic, $0.partition.partition, $0.failure) }
            allSucceeded = results.allSatisfy { $0.failure == nil }
        }
        host.output.line(
            allSucceeded
                ? "Request succeeded for deleting offsets from group \(group)."
                : "\nError: Encountered some partition-level error, see the follow-up details.")
        host.output.line()
        for line in GroupReport.deleted(
            rows.sorted { ($0.topic, $0.partition ?? -1) < ($1.topic, $1.partition ?? -1) })
        {
            host.output.line(line)
        }
        return ExitCode.success
    }
}
