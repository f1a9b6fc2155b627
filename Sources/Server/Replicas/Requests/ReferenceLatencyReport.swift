internal import Model
internal import Replication
package import ServerCore
package import WireMessages

/// An extension field of the Fetch request that reports the latency of healthy replicas to a slow broker
/// (docs/design/replication.md). Apache Kafka ignores the field.
///
/// For example, broker A measures the latency of its followers, and finds that broker B is slow. A also fetches from B,
/// because B leads other partitions. A adds the latency of its healthy followers to these Fetch requests, so that B can
/// compare its own latency with that value.
package struct ReferenceLatencyReport {
    let latency: Duration

    init(latency: Duration) { self.latency = latency }

    /// Returns nil if the request has no valid report.
    package init?(in request: FetchRequest) {
        guard let milliseconds = request.referenceLatencyMs, milliseconds >= 0 else { return nil }
        latency = .milliseconds(milliseconds)
    }

    /// The value for `FetchRequest.referenceLatencyMs`.
    var field: Int32 { Int32(clamping: latency.inMilliseconds) }

    /// Passes the report to the leader's `SlowReplicaDetector`.
    package func deliver(to context: ShardContext) {
        context.node.slowReplicas.record { $0.referenceReported(latency, for: context.nodeID) }
    }
}
