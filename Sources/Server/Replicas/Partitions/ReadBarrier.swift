internal import Model
internal import Ports
internal import Replication
internal import ServerCore

/// A delayed read. It waits until the high watermark has passed all records that were acknowledged before the read
/// arrived.
///
/// Kafka advances the high watermark during the append if the leader is the only in-sync replica, so a client can read
/// its own `acks=1` write at once. In Martlet, the high watermark waits for the fsync, but an `acks=1` response does
/// not. Delaying the read gives clients the same guarantee as in Kafka. Producers do not have to wait, and consumers
/// never see records that are not on disk (docs/design/replication.md).
final class ReadBarrier {
    /// The maximum time that a read waits at the barrier. The read is then served from the current high watermark.
    static let waitMax = Duration.seconds(2)

    private let loop: any EventLoop
    private var pendingCount: Int
    private var read: (() -> Void)?
    fileprivate var timer: TimerID?

    fileprivate init(loop: any EventLoop, partitionCount: Int, read: @escaping () -> Void) {
        self.loop = loop
        self.read = read
        pendingCount = partitionCount
    }

    fileprivate func partitionPassed() {
        pendingCount -= 1
        guard pendingCount == 0, let read = read.take() else { return }
        if let timer = timer.take() { loop.cancelTimer(timer) }
        // The partition that calls this may be in the middle of a state change.
        loop.atEndOfIteration(read)
    }

    fileprivate func timedOut() {
        timer = nil
        read.take()?()
    }
}

extension ReplicaManager {
    /// Runs `read` once the high watermarks of the partitions `keys` cover all records acknowledged so far. The read
    /// waits only for records that need nothing but this broker's sync to commit, and for at most
    /// `ReadBarrier.waitMax`.
    func afterAcknowledgedWrites(to keys: some Sequence<PartitionKey>, read: @escaping () -> Void) {
        var seen: Set<PartitionKey> = []
        var lagging: [(partition: Partition, offset: Offset)] = []
        for key in keys {
            guard let partition = partitions[key], let offset = partition.readBarrierOffset,
                seen.insert(key).inserted
            else { continue }
            lagging.append((partition, offset))
        }
        guard !lagging.isEmpty else { return read() }
        let barrier = ReadBarrier(loop: context.loop, partitionCount: lagging.count, read: read)
        for (partition, offset) in lagging { partition.readBarriers.append((offset, barrier)) }
        barrier.timer = context.loop.scheduleTimer(at: context.loop.now + ReadBarrier.waitMax) {
            [lagging] in
            for (partition, _) in lagging {
                partition.readBarriers.removeAll { $0.barrier === barrier }
            }
            barrier.timedOut()
        }
    }
}

extension Partition {
    /// The offset that the high watermark must reach before a consumer's read is served; nil if the read need not wait.
    var readBarrierOffset: Offset? {
        guard let leader else { return nil }
        // A read must see all acknowledged records, so wait until the high watermark reaches two offsets:
        //
        // - `uncommittedAckEnd`: the end of the batches that this leader has accepted with `acks=0` or `acks=1`.
        // - `epochStart`: the end of the records of earlier leader epochs. After a crash, the high watermark restarts
        //   at its checkpointed value, and can stay below these records until the leader has synced its log.
        let end = max(uncommittedAckEnd, leader.epochStart)
        return end > highWatermark && leader.commitsWithoutFollowers ? end : nil
    }

    /// Releases the read barriers that wait for `offset` or a lower offset.
    func releaseReadBarriers(upTo offset: Offset) {
        guard !readBarriers.isEmpty else { return }
        let passed = readBarriers.filter { $0.offset <= offset }
        readBarriers.removeAll { $0.offset <= offset }
        for (_, barrier) in passed { barrier.partitionPassed() }
    }
}
