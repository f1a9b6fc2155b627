internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import RequestPipeline
internal import ServerCore
package import WireMessages

/// Sends one shard's Metadata responses. This class avoids directing clients to failed leaders in two ways
/// (docs/design/replication.md):
///
/// - If a leader has closed its replication connection (`DisconnectedLeaders`), it has probably failed. A response that
///   lists this leader is delayed until the controller has elected a new leader. Otherwise the client would try the
///   failed leader, and then wait before it retries.
/// - If this broker is isolated from the cluster, its metadata may list outdated leaders. Clients keep using a broker
///   for as long as it responds. This broker therefore closes the connection of a client that requests metadata
///   repeatedly, so that the client tries another broker.
package final class MetadataResponder {
    /// The maximum number of Metadata responses that one shard delays for a leader election. Further requests get their
    /// response immediately.
    static let delayedMax = 10_000
    /// The interval at which delayed Metadata responses are checked for a new leader.
    private static let checkInterval = Duration.milliseconds(10)

    private struct DelayedResponse {
        let context: RequestContext
        let leaders: Set<BrokerID>
        /// The brokers that the response lists even if the controller has fenced them during the delay.
        ///
        /// If one response both replaces a leader and omits that broker, librdkafka closes the broker's handle, and
        /// discards the new leader with it. The client then waits up to a second for its next Metadata request.
        let retainedBrokers: [MetadataResponse.MetadataResponseBroker]
        let build: () -> MetadataResponse

        func send() {
            var response = build()
            for broker in retainedBrokers
            where !response.brokers.contains(where: { $0.nodeID == broker.nodeID }) {
                response.brokers.append(broker)
            }
            context.respond(response)
        }
    }

    private unowned let shard: Shard
    private var delayed: [DelayedResponse] = []

    init(_ shard: Shard) { self.shard = shard }

    /// Responds to a Metadata request, now or after an election.
    ///
    /// - Parameters:
    ///   - namesTopics: false if the client requested all topics, which does not show which of them it uses.
    ///   - build: creates the response from the shard's current metadata image.
    package func respond(
        to scope: RequestScope, namesTopics: Bool, build: @escaping () -> MetadataResponse
    ) {
        let response = build()
        if let connection = scope.connection {
            if connection.usage.lastMetadataAt != nil, mustRedirect(connection, response) {
                connection.usage.refresh = .closing
                scope.context.closeConnection()
                return
            }
            connection.usage.metadataRequested(now: shard.context.loop.now)
            for topic in response.topics where namesTopics && topic.errorCode == .none {
                connection.recordTopicUse(TopicID(topic.topicID))
            }
        }
        var leaders = shard.context.node.disconnectedLeaders.current(at: shard.context.loop.now)
        if !leaders.isEmpty {
            leaders = leaders.filter { leader in
                response.topics.contains {
                    $0.partitions.contains { $0.leaderID == leader.rawValue }
                }
            }
        }
        guard !leaders.isEmpty, delayed.count < Self.delayedMax else {
            scope.context.respond(response)
            return
        }
        if delayed.isEmpty { scheduleCheck() }
        let isLibrdkafka = scope.connection?.identity.software.isLibrdkafka ?? false
        let retained = response.brokers.filter {
            isLibrdkafka && leaders.contains(BrokerID($0.nodeID))
        }
        delayed.append(
            DelayedResponse(
                context: scope.context, leaders: leaders, retainedBrokers: retained, build: build))
    }

    /// Drops the delayed Metadata responses when a simulated process ends.
    func removeAll() { delayed = [] }

    private func mustRedirect(_ connection: ClientConnection, _ response: MetadataResponse) -> Bool
    {
        guard !shard.replicaManager.isolation.isEmpty else { return false }
        return response.topics.contains { topic in
            topic.partitions.contains { partition in
                let key = PartitionKey(TopicID(topic.topicID), partition.partitionIndex)
                return shard.replicaManager.isIsolatedLeader(of: key)
                    || connection.usage.isProducer && shard.replicaManager.cannotCommit(to: key)
            }
        }
    }

    private func scheduleCheck() {
        shard.context.loop.scheduleTimer(at: shard.context.loop.now + Self.checkInterval) {
            self.check()
        }
    }

    private func check() {
        // The controller fences a broker and moves its partitions in one batch of records.
        let disconnected = shard.context.node.disconnectedLeaders.current(
            at: shard.context.loop.now
        )
        .filter {
            shard.context.image.broker($0)?.isFenced == false
        }
        let ready = delayed.filter { $0.leaders.isDisjoint(with: disconnected) }
        delayed.removeAll { $0.leaders.isDisjoint(with: disconnected) }
        if !delayed.isEmpty { scheduleCheck() }
        for response in ready { response.send() }
    }
}
