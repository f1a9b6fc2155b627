internal import Configuration
package import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// Makes one shard's clients refresh their metadata after the controller has replaced a frozen leader
/// (docs/design/replication.md).
///
/// A frozen broker stops responding but keeps its connections open, so its clients wait until their requests time out.
/// A client refreshes its metadata sooner if its connection to any broker closes. This shard therefore closes the
/// connections of the librdkafka clients that have used a topic whose leader was replaced. Each client is disconnected
/// only once. The Java producer and Sarama stay connected, because a disconnect would make them stall on the partitions
/// of healthy brokers too.
///
/// The shard waits briefly for a producer's next Produce request, and closes the connection without processing that
/// request. This has two advantages:
///
/// - The producer's retry cannot create a duplicate.
/// - After a failed request, librdkafka repeats its Metadata request until a broker responds. If an idle connection
///   closed instead, librdkafka would send only one Metadata request, possibly to the frozen broker.
package final class ClientMetadataRefresher {
    /// How long the shard waits for a Produce request before it closes the connection anyway.
    static let idleTimeout = Duration.seconds(1)

    private let context: ShardContext
    /// The open connections that have used a topic, by `ConnectionUsage.registration`.
    private var connections: [UInt64: ClientConnection] = [:]
    private var nextRegistration: UInt64 = 0

    init(_ context: ShardContext) { self.context = context }

    func register(_ connection: ClientConnection) {
        connection.usage.registration = nextRegistration
        connections[nextRegistration] = connection
        nextRegistration += 1
    }

    func unregister(_ connection: ClientConnection) {
        guard let registration = connection.usage.registration else { return }
        connections[registration] = nil
    }

    /// Drops all connections when a simulated process ends.
    package func removeAll() { connections = [:] }

    /// Forces a metadata refresh for the clients of `topics`, after `leader` lost the leadership of partitions of those
    /// topics at `time`.
    package func refreshClients(
        of topics: Set<TopicID>, movedFrom leader: BrokerID, at time: Instant
    ) {
        guard context.brokerSettings.flag("failover.client.disconnect.enable") else { return }
        let affected = connections.filter {
            $0.value.identity.software.isLibrdkafka
                && $0.value.usage.needsRefresh(of: topics, movedAt: time)
        }.keys.sorted()
        guard !affected.isEmpty else { return }
        for registration in affected { connections[registration]?.usage.refresh = .pending }
        context.node.log.write(
            .info, "disconnectingClients", peer: "broker \(leader.rawValue)",
            [
                "unresponsiveBroker": leader.rawValue,
                "cause": "Clients may still be waiting for that broker. A disconnect makes them "
                    + "refresh their metadata (failover.client.disconnect.enable).",
            ])
        context.loop.scheduleTimer(at: context.loop.now + Self.idleTimeout) {
            self.closeIdle(affected)
        }
    }

    private func closeIdle(_ registrations: [UInt64]) {
        for registration in registrations {
            guard let connection = connections[registration], connection.usage.refresh == .pending
            else { continue }
            connection.usage.refresh = .closing
            connection.completeParkedFetches()
            connection.enqueueOutput(.close)
        }
    }
}

extension ClientConnection {
    /// Records that the client produces to, consumes from or has requested metadata for `topic`.
    package func recordTopicUse(_ topic: TopicID) {
        usage.add(topic)
        if usage.registration == nil, !isClosed {
            server.connectionManager.clientRefresher.register(self)
        }
    }
}

extension ClientSoftware {
    /// True for librdkafka and for the bindings that report a name of their own, such as `confluent-kafka-go`.
    package var isLibrdkafka: Bool {
        name.hasSuffix("rdkafka") || name.hasPrefix("rdkafka") || name.hasPrefix("confluent-kafka-")
    }
}
