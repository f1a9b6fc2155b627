internal import Bytes
internal import Metadata
package import Model
internal import Ports
internal import Replication
package import ServerCore
package import WireMessages

/// A follower's report that the syncs of a log directory are slow, sent in the Fetch request
/// (docs/design/replication.md). A follower with a healthy disk sends no report, and Apache Kafka ignores the field.
package struct SlowDiskReport: Equatable {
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

    /// Returns nil if the request has no report.
    package init?(in request: FetchRequest) {
        guard let disk = request.slowDisk else { return nil }
        directory = DirectoryID(disk.directoryID)
        path = disk.path.truncated(toBytes: Self.pathBytesMax)
        confirmation =
            disk.latencyMs < 0 || disk.referenceMs < 0
            ? nil
            : Confirmation(
                latency: .milliseconds(disk.latencyMs), reference: .milliseconds(disk.referenceMs))
    }

    /// The value for `FetchRequest.slowDisk`.
    var field: FetchRequest.SlowDisk {
        .init(
            directoryID: directory.uuid,
            latencyMs: Int32(clamping: confirmation?.latency.inMilliseconds ?? -1),
            referenceMs: Int32(clamping: confirmation?.reference.inMilliseconds ?? -1), path: path)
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
