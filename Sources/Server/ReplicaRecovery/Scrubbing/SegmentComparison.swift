internal import Bytes
internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replicas
internal import Replication

/// A check that the leader has the same batches as a follower segment whose checksums are valid. It detects what
/// checksums cannot: a corrupted offset, a misdirected write or a replication bug.
///
/// The follower uses ordinary Fetch requests of 1 MiB at the scrubber's rate, and keeps only digests of the batch
/// headers. Compacted topics are not compared, because each replica compacts independently. Confined to the partition's
/// event loop.
final class SegmentComparison {
    enum Outcome: Equatable {
        case same
        case differs(from: Offset, below: Offset)
        /// The segment could not be compared, because the leader has deleted the records, has a corrupt copy or did not
        /// respond.
        case unknown
    }

    private let partition: Partition
    private let leader: BrokerID
    private let reader: ReplicaReader
    private var walk: DigestComparison
    /// True if a part of the segment was not compared. The comparison then cannot prove that the segments are equal.
    private var hasSkippedRanges = false
    private let completion: (Outcome) -> Void
    /// A function that takes a byte count and a closure, and calls the closure after the throttling delay for those
    /// bytes.
    private let throttle: (Int, @escaping () -> Void) -> Void

    init(
        _ partition: Partition, _ scan: SegmentIntegrityScan, leader: BrokerID,
        replicaManager: ReplicaManager,
        over connections: ReplicaConnectionPool, completion: @escaping (Outcome) -> Void,
        throttle: @escaping (Int, @escaping () -> Void) -> Void
    ) {
        self.partition = partition
        self.leader = leader
        self.completion = completion
        self.throttle = throttle
        reader = ReplicaReader(partition, replicaManager: replicaManager, over: connections)
        walk = DigestComparison(from: scan.baseOffset, marks: scan.rangeDigests)
    }

    /// Fetches the next batches from the leader and compares them with the local segment.
    func step() {
        guard partition.role == .follower(of: leader) else { return completion(.unknown) }
        // Skip the part of the segment that is below the log start offset, for example after DeleteRecords. Fetching
        // that part from the leader would fail in every comparison, and the leader would report the failed fetches as a
        // health problem.
        if walk.next < partition.log.logStartOffset {
            walk.skipRanges(below: partition.log.logStartOffset)
            hasSkippedRanges = true
            if walk.isDone { return completion(.unknown) }
        }
        reader.read(from: walk.next, at: leader) { [weak self] result in
            guard let self else { return }
            guard case .success(let bytes) = result else { return self.completion(.unknown) }
            self.compare(bytes)
        }
    }

    private func compare(_ bytes: SharedBytes) {
        var batches = RecordBatchSequence(bytes)
        let before = walk.next
        do throws(RecordBatchError) {
            while let batch = try batches.next() {
                try batch.checkCRC()
                if let range = walk.compare(batch.header) {
                    return completion(.differs(from: range.lowerBound, below: range.upperBound))
                }
                if walk.isDone { return completion(hasSkippedRanges ? .unknown : .same) }
            }
        } catch {
            return completion(.unknown)
        }
        guard walk.next > before else { return completion(.unknown) }
        throttle(bytes.count) { self.step() }
    }
}
