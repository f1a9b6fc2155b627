package import Groups
package import Model
internal import Ports
package import ServerCore
internal import WireMessages

/// The creator of internal topics for Kafka Streams applications (KIP-1071). It keeps each group's last failure for the
/// next heartbeat response. Confined to the group coordinator's loop.
final class StreamsTopicCreator {
    /// The maximum number of groups with a topic creation that is in flight or has failed. Other groups try again on
    /// their next heartbeat.
    static let groupsMax = 1_000
    /// The backoff before a failed creation is retried.
    static let retryBackoff = Duration.seconds(1)

    private enum Attempt {
        case inFlight(previousFailure: String?)
        case failed(String, retryAt: Instant)
    }

    private let context: ShardContext
    private var attempts: [Identifier: Attempt] = [:]

    init(context: ShardContext) { self.context = context }

    /// Starts to create the group's topics, unless a creation is in flight. Returns the previous failure, if any.
    func create(_ topics: [StreamsInternalTopic], for group: Identifier) -> String? {
        var failure: String?
        switch attempts[group] {
        case .inFlight(let previousFailure): return previousFailure
        case .failed(let text, let retryAt):
            guard retryAt <= context.loop.now else { return text }
            failure = text
        case nil: break
        }
        guard let cluster = context.controlPlane else { return failure }
        if attempts.count >= Self.groupsMax, attempts[group] == nil {
            // Evict the failed attempts. The next heartbeat of each group retries them.
            attempts = attempts.filter { if case .inFlight = $0.value { true } else { false } }
            guard attempts.count < Self.groupsMax else { return nil }
        }
        attempts[group] = .inFlight(previousFailure: failure)
        let wanted = topics.map { CreateTopicsRequest.CreatableTopic($0) }
        let home = LoopBound(self, on: context.loop)
        cluster.run { cluster in
            cluster.createTopics(wanted) { failures in
                home.run { $0.handleResult(group, failures) }
            }
        }
        return failure
    }

    private func handleResult(_ group: Identifier, _ failures: [Identifier: ErrorCode]) {
        guard !failures.isEmpty else {
            attempts[group] = nil
            return
        }
        let text = failures.sorted { $0.key < $1.key }.prefix(3)
            .map { "\($0.key) (\($0.value.name))" }.joined(separator: ", ")
        attempts[group] = .failed(text, retryAt: context.loop.now + Self.retryBackoff)
    }
}

extension CreateTopicsRequest.CreatableTopic {
    fileprivate init(_ topic: StreamsInternalTopic) {
        self.init(
            name: topic.name, numPartitions: topic.partitionCount,
            replicationFactor: topic.replicationFactor,
            configs: topic.configs.map { .init(name: $0.name, value: $0.value) })
    }
}

extension GroupCoordinator {
    /// Creates a streams group's missing internal topics if `access` authorizes the member to do so; nil allows
    /// everything. Appends authorization and creation errors to the status in the response.
    package func creatingMissingTopics(
        _ reply: GroupReply, of group: Identifier, _ access: RequestAuthorizer?
    ) -> GroupReply {
        guard case .streams(var heartbeatReply) = reply, !heartbeatReply.missingTopics.isEmpty,
            let position = heartbeatReply.statuses.firstIndex(where: {
                $0.kind == .missingInternalTopics
            })
        else { return reply }
        let unauthorized =
            access.map { access in
                access.isAllowed(.create)
                    ? []
                    : heartbeatReply.missingTopics.filter {
                        !access.authorize(.create, .topic, $0.name)
                    }
            } ?? []
        if !unauthorized.isEmpty {
            let names = unauthorized.map(\.name).joined(separator: ", ")
            heartbeatReply.statuses[position].detail +=
                "; Unauthorized to CREATE on topics \(names)."
        } else if let failure = streamsTopics.create(heartbeatReply.missingTopics, for: group) {
            heartbeatReply.statuses[position].detail += "; Creation failed: \(failure)."
        }
        return .streams(heartbeatReply)
    }
}
