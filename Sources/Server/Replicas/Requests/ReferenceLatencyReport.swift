internal import Bytes
internal import Model
internal import Replication
package import ServerCore
package import Wire

/// A tagged field of the Fetch request that reports the latency of healthy replicas to a slow broker
/// (docs/design/replication.md). Apache Kafka ignores the field.
///
/// For example, broker A measures the latency of its followers, and finds that broker B is slow. A also fetches from B,
/// because B leads other partitions. A adds the latency of its healthy followers to these Fetch requests, so that B can
/// compare its own latency with that value.
package struct ReferenceLatencyReport {
    /// The tagged field contains the latency in milliseconds as an int32.
    static let tag: UInt32 = 0x4d55
    private static let size = 4

    let latency: Duration

    init(latency: Duration) { self.latency = latency }

    /// Decodes the latency report from the tagged fields of a Fetch request. Returns nil if the fields contain no valid
    /// report.
    package init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data, data.count >= Self.size
        else { return nil }
        let milliseconds = data.integer(at: 0, as: Int32.self)
        guard milliseconds >= 0 else { return nil }
        latency = .milliseconds(milliseconds)
    }

    var field: RawTaggedField {
        var writer = ByteWriter(capacity: Self.size)
        writer.int32(Int32(clamping: latency.inMilliseconds))
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }

    /// Passes the report to the leader's `SlowReplicaDetector`.
    package func deliver(to context: ShardContext) {
        context.node.slowReplicas.record { $0.referenceReported(latency, for: context.nodeID) }
    }
}
