internal import Bytes
public import ClientCore
internal import InternalRecords
public import Model
internal import PrivateMessages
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

    fileprivate init(_ listing: DeletedTopicListing) {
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
        try await run(ListDeletedTopicsRequest(), "listing deleted topics").topics.map {
            DeletedTopicDescription($0)
        }
    }

    /// Releases the logs of a deleted topic, which then can no longer be undeleted.
    public func purgeDeletedTopic(id: TopicID) async throws(ClientError) {
        do {
            _ = try await run(PurgeDeletedTopicRequest(topicID: id.uuid), "purging a deleted topic")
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
            UndeleteTopicRequest(
                topicID: id.uuid, newName: newName ?? "", allowsDataLoss: allowsDataLoss), operation
        )
        while await now() - start < limit {
            let topic = try await run(ListDeletedTopicsRequest(topicID: id.uuid), operation)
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

    /// Sends a request about deleted topics to the active controller, and throws the error in the response.
    private func run<Request: RequestMessage>(_ request: Request, _ operation: String)
        async throws(ClientError) -> Request.Response
    {
        try await retrying(operation) { limit throws(ClientError) -> Request.Response in
            let response = try await sendPrivate(
                request, to: .controller, within: limit,
                requirement: "Deleted topics can be listed and undeleted only if the controller "
                    + "runs Martlet, and the brokers do too. Upgrade these nodes.")
            var errors = ResponseErrors()
            response.collectErrors(into: &errors)
            if let error = errors.entries.first { try error.code.check(error.message) }
            return response
        }
    }
}
