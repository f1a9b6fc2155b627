internal import ClientRuntime
internal import Model
internal import ToolKit
internal import Wire
internal import WireMessages

/// The validator that checks the planned changes of `martlet apply` against the cluster, without changing anything. It
/// sends each request with `validateOnly` if the API has that option, and otherwise compares the change with the
/// client's authorized operations (KIP-430).
struct PlanValidator {
    /// A permission that a change requires: an ACL operation on a topic, or on the cluster if the topic is nil.
    private struct Right: Hashable {
        let operation: AclOperation
        var topic: Identifier?
    }

    private let admin: Admin
    private var diagnostics = FileDiagnostics()

    /// Returns the errors that the cluster would report for the changes.
    static func validate(_ changes: [ResourceChange], with admin: Admin) async throws(ToolFailure)
        -> FileDiagnostics
    {
        var validator = PlanValidator(admin: admin)
        do {
            try await validator.checkRights(for: changes)
            for batch in ResourceChange.batches(of: changes) { try await validator.validate(batch) }
        } catch {
            throw .failed("The plan cannot be validated: \(error). Nothing was changed.")
        }
        return validator.diagnostics
    }

    private mutating func validate(_ batch: [ResourceChange]) async throws(ClientError) {
        guard diagnostics.errorCount < FileDiagnostics.errorsMax else { return }
        do {
            try await sendValidation(of: batch)
        } catch {
            guard case .rejected(let code, _) = error else { throw error }
            // Validate each change separately, because the error of a request with several changes does not identify
            // the topic.
            guard batch.count == 1 else {
                for change in batch { try await validate([change]) }
                return
            }
            var location: FileLocation?
            if case .addPartitions(let topic, _, _) = batch[0] {
                location = topic.partitions?.location
            }
            if case .alterConfigs(let topic, _) = batch[0] {
                location = topic.location(ofError: error.description)
            }
            if let topic = batch[0].createdTopic {
                let count = code == .invalidReplicationFactor ? topic.replicas : nil
                location = count?.location ?? topic.location(ofError: error.description)
            }
            diagnostics.error("The cluster rejects '\(batch[0].summary)': \(error)", at: location)
        }
    }

    private func sendValidation(of batch: [ResourceChange]) async throws(ClientError) {
        switch batch[0] {
        case .createTopic:
            try await admin.createTopics(
                batch.compactMap(\.createdTopic?.newTopic), validateOnly: true)
        case .alterConfigs: try await admin.alterTopicConfigs(batch, validateOnly: true)
        case .addPartitions(let topic, _, let count):
            var request = CreatePartitionsRequest()
            request.topics = [.init(name: topic.name, count: Int32(count), assignments: nil)]
            request.timeoutMs = .max
            request.validateOnly = true
            for result in try await admin.send(request, to: .controller).message.results {
                try result.errorCode.check(result.errorMessage)
            }
        case .removeThrottle, .changeReplicationFactor, .deleteTopic, .setPassword,
            .deleteCredentials, .alterQuotas, .createAcl, .deleteAcl:
            break
        }
    }

    // MARK: Rights

    /// Returns the permissions that the tool must check itself before it applies `change`. The list is empty if the
    /// tool validates the change with a `validateOnly` request, because the cluster then checks the permissions.
    private static func rights(for change: ResourceChange) -> [Right] {
        switch change {
        case .createTopic, .alterConfigs, .addPartitions: []
        case .removeThrottle(let topic, _):
            [
                Right(operation: .describe), Right(operation: .alterConfigs),
                Right(operation: .alterConfigs, topic: topic),
            ]
        case .changeReplicationFactor(let topic, _, _, _):
            [
                Right(operation: .alter), Right(operation: .alterConfigs),
                Right(operation: .alterConfigs, topic: topic.name),
            ]
        case .deleteTopic(let topic, _): [Right(operation: .delete, topic: topic)]
        case .alterQuotas: [Right(operation: .alterConfigs)]
        case .setPassword, .deleteCredentials, .createAcl, .deleteAcl: [Right(operation: .alter)]
        }
    }

    private mutating func checkRights(for changes: [ResourceChange]) async throws(ClientError) {
        let needed = changes.flatMap { change in Self.rights(for: change).map { ($0, change) } }
        guard !needed.isEmpty else { return }
        let authorized = try await authorizedOperations(onTopics: Set(needed.compactMap(\.0.topic)))
        var checked: Set<Right> = []
        for (right, change) in needed where checked.insert(right).inserted {
            guard authorized[right.topic, default: 0] & (1 << Int32(right.operation.rawValue)) == 0
            else { continue }
            diagnostics.error(
                "This client lacks the right "
                    + StrimziNames.name(of: right.operation, in: StrimziNames.operations)
                    + " on \(right.topic.map { "topic \($0)" } ?? "the cluster"), which it needs to "
                    + "\(change.summary).", at: nil)
        }
    }

    /// Returns the operations that this client is authorized to perform, as one bit set per topic. The entry with the
    /// key nil holds the authorized operations on the cluster.
    private func authorizedOperations(onTopics topics: Set<Identifier>) async throws(ClientError)
        -> [Identifier?: Int32]
    {
        var clusterRequest = DescribeClusterRequest()
        clusterRequest.includeClusterAuthorizedOperations = true
        let cluster = try await admin.send(clusterRequest).message
        try cluster.errorCode.check(cluster.errorMessage)
        var authorized: [Identifier?: Int32] = [nil: cluster.clusterAuthorizedOperations]
        guard !topics.isEmpty else { return authorized }
        var request = MetadataRequest()
        request.topics = topics.sorted().map { .init(name: $0) }
        request.allowAutoTopicCreation = false
        request.includeTopicAuthorizedOperations = true
        for topic in try await admin.send(request).message.topics where topic.name != nil {
            authorized[topic.name] = topic.topicAuthorizedOperations
        }
        return authorized
    }
}
