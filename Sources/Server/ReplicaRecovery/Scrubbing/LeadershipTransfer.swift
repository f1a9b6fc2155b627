internal import Bytes
internal import Model
internal import Ports
internal import Records
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// A leadership transfer away from a leader whose log has a corrupt range. The leader looks for an ISR member with an
/// intact copy of those records and proposes it as successor, so that clients can read there during the repair.
/// Confined to the partition's event loop.
///
/// The leader stays if no replica is intact, if the controller rejects the change (as Kafka's controllers do), or on
/// timeout.
final class LeadershipTransfer {
    /// The timeout for the proposed leader change to appear in the metadata.
    private static let timeout = Duration.seconds(5)

    private let partition: Partition
    /// The first offset of the corrupt range.
    private let offset: Offset
    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private let reader: ReplicaReader
    /// The ISR members that have not been tried as the new leader yet. The last element is tried next.
    private var candidates: [BrokerID]
    private var timer: TimerID?
    private let completion: () -> Void
    private var isDone = false

    init(
        _ partition: Partition, at offset: Offset, replicaManager: ReplicaManager,
        completion: @escaping () -> Void
    ) {
        self.partition = partition
        self.offset = offset
        self.replicaManager = replicaManager
        self.completion = completion
        reader = ReplicaReader(partition, replicaManager: replicaManager)
        let state = partition.assigned
        candidates = state.replicas.filter {
            $0 != replicaManager.context.nodeID && state.inSyncReplicas.contains($0)
        }.reversed()
    }

    /// Fetches the corrupt range from the next candidate to check whether its copy is intact.
    func begin() {
        guard partition.leader != nil, let candidate = candidates.popLast() else { return end() }
        reader.read(from: offset, at: candidate) { [weak self] result in
            guard let self, !self.isDone else { return }
            switch result {
            case .success(let bytes) where Self.isIntact(bytes): self.propose(candidate)
            case .success, .failure: self.begin()
            }
        }
    }

    private static func isIntact(_ bytes: SharedBytes) -> Bool {
        var batches = RecordBatchSequence(bytes)
        do throws(RecordBatchError) {
            guard let batch = try batches.next() else { return false }
            try batch.checkCRC()
            return true
        } catch {
            // The candidate's copy is corrupt too.
            return false
        }
    }

    private func propose(_ successor: BrokerID) {
        guard let change = partition.leader?.handOver(to: successor) else { return end() }
        context.node.log.info(
            "leadershipTransferProposed",
            [
                "partition": partition.name, "to": successor.rawValue,
                "corruptOffset": offset.rawValue,
            ])
        replicaManager.propose(change, for: partition)
        timer = context.loop.scheduleTimer(at: context.loop.now + Self.timeout) { [weak self] in
            self?.timer = nil
            self?.end()
        }
    }

    /// Ends the transfer because this replica is no longer the leader or the attempt has failed.
    func end() {
        guard !isDone else { return }
        isDone = true
        reader.close()
        if let timer { context.loop.cancelTimer(timer) }
        timer = nil
        // Call `completion` only at the end of this event loop iteration. The caller may be in the middle of changing
        // this replica from leader to follower.
        context.loop.atEndOfIteration { [completion] in completion() }
    }
}
