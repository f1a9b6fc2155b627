internal import Bytes
internal import Metadata
package import Model
internal import Ports
internal import Replication
package import ServerCore
package import Wire

/// A follower's report that the syncs of a log directory are slow, sent as a tagged field of the Fetch request
/// (docs/design/replication.md). A follower with a healthy disk sends no report, and Apache Kafka ignores the field.
package struct SlowDiskReport: Equatable {
    static let tag: UInt32 = 0x4d53
    /// The size in bytes of an encoded report, not counting the directory's path. A report is encoded in this order:
    ///
    /// 1. The directory ID (16 bytes).
    /// 2. The two latencies of the `Confirmation`, each an int32 in milliseconds. Both are -1 if the report has no
    /// `Confirmation`.
    /// 3. The directory's path in UTF-8.
    private static let fixedSize = 24
    private static let pathBytesMax = 512

    /// Two latencies that show that a broker's disk is slow. `latency` is the latency of that disk. For comparison,
    /// `reference` is the latency of healthy replicas. The broker measures both values on the partitions that it leads.
    struct Confirmation: Equatable {
        let latency: Duration
        let reference: Duration
    }

    let directory: DirectoryID
    let path: String
    let confirmation: Confirmation?

    init(directory: DirectoryID, path: String, confirmation: Confirmation?) {
        self.directory = directory
        self.path = path
        self.confirmation = confirmation
    }

    /// Decodes the report, or returns nil if the request has none.
    package init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data,
            data.count >= Self.fixedSize
        else { return nil }
        directory = DirectoryID(
            UUID(
                high: data.integer(at: 0, as: UInt64.self),
                low: data.integer(at: 8, as: UInt64.self)))
        let latency = data.integer(at: 16, as: Int32.self)
        let reference = data.integer(at: 20, as: Int32.self)
        confirmation =
            latency < 0 || reference < 0
            ? nil
            : Confirmation(latency: .milliseconds(latency), reference: .milliseconds(reference))
        let text = data[Self.fixedSize..<min(data.count, Self.fixedSize + Self.pathBytesMax)]
        path = String(decoding: text.array, as: UTF8.self)
    }

    var field: RawTaggedField {
        var writer = ByteWriter(capacity: Self.fixedSize)
        writer.uuid(directory.uuid)
        writer.int32(Int32(clamping: confirmation?.latency.inMilliseconds ?? -1))
        writer.int32(Int32(clamping: confirmation?.reference.inMilliseconds ?? -1))
        writer.utf8(path)
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }

    /// Passes the report to the leader's `SlowReplicaDetector`. The report is ignored unless the follower's broker
    /// registration lists the reported log directory. That check bounds the number of directories that the detector has
    /// to track.
    package func deliver(from follower: BrokerID, epoch: BrokerEpoch, to context: ShardContext) {
        guard let broker = context.image.broker(follower), broker.epoch == epoch,
            directory == .migrating || broker.directories.contains(directory)
        else { return }
        let location = ReplicaLocation(broker: follower, brokerEpoch: epoch, directory: directory)
        let monitor = context.node.slowReplicas
        monitor.record { $0.slowSyncReported(at: location, path: path) }
        guard let confirmation else { return }
        monitor.update {
            $0.slowDiskConfirmed(
                at: location, path: path, latency: confirmation.latency,
                reference: confirmation.reference, now: context.loop.now)
        }
    }
}
