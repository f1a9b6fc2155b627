internal import Bytes
public import ClientCore
internal import InternalRecords
public import Model
internal import Wire
internal import WireMessages

/// A topic that was deleted and can be undeleted. Only a Martlet controller retains deleted topics.
public struct DeletedTopicDescription: Sendable {
    public let name: Identifier
    /// The ID that the topic had. It distinguishes several deletions of the same name.
    public let id: TopicID
    public let deletedAt: Timestamp
    /// The time at which the brokers release the topic's logs, unless a disk runs low before.
    public let expiresAt: Timestamp
    public let partitionCount: Int
    /// The disk space that the copies of all replicas take, in bytes.
    public let size: Int64
    /// The first 100 partitions of which no complete copy remains.
    public let incompletePartitions: [Int32]
    /// True while the topic is being undeleted.
    public let isRestoring: Bool

    fileprivate init(_ listing: DeletedTopicsResult.DeletedTopicListing) {
        name = listing.name
        id = TopicID(listing.topicID)
        deletedAt = Timestamp(listing.deletedAtMs)
        expiresAt = Timestamp(listing.expiresAtMs)
        partitionCount = Int(listing.partitionCount)
        size = listing.sizeBytes
        incompletePartitions = listing.incompletePartitions
        isRestoring = listing.phase == .restoring
    }
}

extension Admin {
    /// How long `undeleteTopic` waits by default. The controller ends an attempt after five minutes.
    public static let undeletionTimeout = Duration.minutes(6)
    private static let undeletionPollInterval = Duration.milliseconds(100)

    /// Returns the deleted topics that the client may describe, sorted by name. The latest deletion of a name comes
    /// first.
    public func listDeletedTopics() async throws(ClientError) -> [DeletedTopicDescription] {
        try await run(.list, "listing deleted topics").topics.map { DeletedTopicDescription($0) }
    }

    /// Releases the logs of a deleted topic, which then can no longer be undeleted.
    public func purgeDeletedTopic(id: TopicID) async throws(ClientError) {
        do {
            _ = try await run(
                .purge, "purging a deleted topic", DeletedTopicsCommand(topicID: id.uuid))
        } catch .rejected(.resourceNotFound, _) {
            // The topic has expired, or an earlier attempt whose response was lost has purged it.
            return
        } catch {
            throw error
        }
    }

    /// Undeletes a topic and waits until it exists again. The undeletion continues in the cluster if this call is
    /// cancelled or times out.
    ///
    /// - Parameters:
    ///   - newName: The name of the restored topic, or nil for the name that the topic had.
    ///   - allowsDataLoss: If true, a partition without a complete copy is restored from its longest copy, or empty.
    ///     Otherwise such a partition makes the undeletion fail, and the topic stays deleted.
    public func undeleteTopic(
        id: TopicID, as newName: Identifier? = nil, allowsDataLoss: Bool = false,
        within limit: Duration = undeletionTimeout
    ) async throws(ClientError) {
        let operation = "undeleting a topic"
        guard newName.map({ !$0.isEmpty && $0.utf8.count <= Int16.max }) ?? true else {
            throw .rejected(.invalidTopicException, message: "The new name is empty or too long.")
        }
        let start = await now()
        _ = try await run(
            .undelete, operation,
            DeletedTopicsCommand(
                topicID: id.uuid, newName: newName ?? "", allowsDataLoss: allowsDataLoss))
        while await now() - start < limit {
            let topic = try await run(.list, operation, DeletedTopicsCommand(topicID: id.uuid))
                .topics.first
            switch topic?.phase {
            case .restoring: await sleep(for: Self.undeletionPollInterval)
            case .restored: return await waitUntilVisible(newName ?? topic?.name ?? "")
            case .failed: throw .rejected(.policyViolation, message: topic?.failure)
            case nil:
                throw .rejected(
                    .resourceNotFound,
                    message:
                        "The topic was not undeleted, because its last copies were released or lost, "
                        + "or because it was purged or deleted again in the meantime.")
            }
        }
        throw .timedOut(
            operation: operation, limit: limit,
            cause: "the brokers are still restoring the logs, and the undeletion continues")
    }

    /// Gives the brokers up to two seconds to learn of a restored topic, so that the caller's next request finds it.
    private func waitUntilVisible(_ name: Identifier) async {
        guard configuration.endpointType != .controllers else { return }
        let request = MetadataRequest(names: [name])
        for _ in 0..<20 {
            do {
                let response = try await send(
                    request, versions: MetadataRequest.clientVersions,
                    within: .seconds(2))
                if response.message.topics.first?.errorCode != .unknownTopicOrPartition { return }
            } catch {
                // The topic has been restored, so an unreachable broker does not fail the undeletion.
                return
            }
            await sleep(for: Self.undeletionPollInterval)
        }
    }

    /// Sends a command to the active controller, in a DeleteTopics request that deletes nothing.
    private func run(
        _ action: DeletedTopicsAction, _ operation: String,
        _ parameters: DeletedTopicsCommand = DeletedTopicsCommand()
    ) async throws(ClientError) -> DeletedTopicsResult {
        var command = parameters
        command.actionCode = action.rawValue
        let field = command.field()
        return try await retrying(operation) { limit throws(ClientError) -> DeletedTopicsResult in
            var request = DeleteTopicsRequest()
            request.timeoutMs = LoopAdmin.serverTimeout(limit)
            request.unknownTaggedFields = [field]
            let response = try await send(request, to: .controller, versions: 4...6, within: limit)
            let result: DeletedTopicsResult?
            do throws(DecodeError) {
                result = try DeletedTopicsResult(in: response.message.unknownTaggedFields)
            } catch {
                throw .malformedResponse(api: "DeleteTopics", error)
            }
            guard let result else {
                throw .rejected(
                    .policyViolation,
                    message: "The active controller does not retain deleted topics. Deleted topics "
                        + "can be listed and undeleted only if the controller runs Martlet, not Apache Kafka."
                )
            }
            try ErrorCode(rawValue: result.code).check(result.message)
            return result
        }
    }
}
