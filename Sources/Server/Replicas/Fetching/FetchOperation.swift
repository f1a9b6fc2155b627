internal import Bytes
package import Model
internal import Ports
package import ServerCore

/// The request-level parameters of a fetch, like Kafka's `FetchParams`.
package struct FetchParams: Sendable {
    package let reader: FetchClient
    /// True if the Fetch request comes from another cluster node, even one that reads without acting as a follower. A
    /// node identifies itself by its broker epoch, which consumers do not send.
    package let isByNode: Bool
    package let minBytes: Int
    package let maxBytes: Int
    package let deadline: Instant
    /// The quota that is charged for the time spent reading, if any.
    let quota: RequestQuota?

    package init(
        reader: FetchClient, isByNode: Bool, minBytes: Int, maxBytes: Int, deadline: Instant,
        quota: RequestQuota? = nil
    ) {
        self.quota = quota
        self.reader = reader
        self.isByNode = isByNode
        self.minBytes = minBytes
        self.maxBytes = maxBytes
        self.deadline = deadline
    }

    /// The `maxBytes` that a follower with a full disk sends (docs/design/replication.md). The leader still returns the
    /// whole first batch, which the follower uses to test whether it has space again.
    static let fullDiskMaxBytes = 1

    /// True if the request comes from a follower whose disk is full.
    package var isFollowerDiskFull: Bool { reader.isFollower && maxBytes <= Self.fullDiskMaxBytes }
}

/// The partitions that a fetch reads, resolved against the metadata, and their current results.
package struct FetchPlan {
    /// The resolved partitions, grouped by the shard that owns them.
    package var partsByShard: [(shard: Int, parts: [ResolvedFetchPartition])]
    /// One result per requested partition. A partition that could not be resolved keeps its initial result.
    package var results: [FetchPartitionResult]
    /// True if idle partitions of the fetch session may be added to this fetch while it waits.
    package let mayGainPartitions: Bool

    package init(
        partsByShard: [(shard: Int, parts: [ResolvedFetchPartition])],
        results: [FetchPartitionResult], mayGainPartitions: Bool
    ) {
        self.partsByShard = partsByShard
        self.results = results
        self.mayGainPartitions = mayGainPartitions
    }
}

/// One resolved partition of a fetch, which is passed to that partition's event loop.
package struct ResolvedFetchPartition: Sendable {
    /// The index of this partition among the partitions of the fetch.
    package let index: Int
    package let key: PartitionKey
    package let target: FetchPartitionParams

    package init(index: Int, key: PartitionKey, target: FetchPartitionParams) {
        self.index = index
        self.key = key
        self.target = target
    }
}

/// A fetch request in progress, similar to Kafka's `DelayedFetch`. It reads its partitions on their event loops and
/// waits until `minBytes` are available or the deadline passes. Confined to the connection's event loop.
///
/// Each round reads every partition. If there is too little data, the operation registers a watch on each loop. The
/// watch fires on the first change since that read and starts the next round. Rounds are numbered so that a late watch
/// from an earlier round is ignored. Idle partitions of the fetch session are not read until they change and join.
package final class FetchOperation: ParkedFetch, FetchWatchListener {
    private enum Phase {
        case reading(missing: Int)
        case waiting
        case completed
    }

    private struct Callbacks {
        /// Resolves the partitions just before they are read.
        let plan: () -> FetchPlan
        let finish: ([FetchPartitionResult]) -> Void
    }

    private let home: ReplicaManager
    private let params: FetchParams
    /// The fetch's callbacks, or nil once it has completed. Clearing them frees the request, because the connection
    /// retains the operation a little longer.
    private var callbacks: Callbacks?
    private var plan: FetchPlan?
    private var phase = Phase.completed
    private var round = 0
    private var isOverdue = false
    private var timer: TimerID?
    private var watches: [LoopBound<FetchWatch>] = []
    /// True if idle partitions of the fetch session were added to this fetch since its partition list was last built.
    private var hasNewPartitions = false
    /// The `ResponseBudget` reservation for the records that the fetch has copied and holds while it waits for
    /// `minBytes`.
    private var copies: ResponseReservation?

    /// Creates a fetch operation.
    ///
    /// - Parameter finish: Called once, with a result for each partition that was read.
    package init(
        home: ReplicaManager, params: FetchParams, plan: @escaping () -> FetchPlan,
        finish: @escaping ([FetchPartitionResult]) -> Void
    ) {
        self.home = home
        self.params = params
        callbacks = Callbacks(plan: plan, finish: finish)
    }

    package var isCompleted: Bool {
        if case .completed = phase, round > 0 { true } else { false }
    }

    package func begin() {
        isOverdue = params.deadline <= home.context.loop.now
        read()
    }

    /// Notifies the operation that an idle partition of the fetch session has changed and was added to this fetch.
    func partitionJoined() {
        guard !hasNewPartitions else { return }
        hasNewPartitions = true
        if case .waiting = phase { wakeSoon() }
    }

    /// Schedules the next read instead of reading immediately, so that one read covers all partitions that are added to
    /// the fetch in this event loop iteration.
    private func wakeSoon() {
        LoopBound(self, on: home.context.loop).postCoalesced { [round] in $0.woken(round: round) }
    }

    private func read() {
        let isFirstRead = plan == nil
        if isFirstRead || hasNewPartitions, let callbacks { plan = callbacks.plan() }
        hasNewPartitions = false
        let partsByShard = plan?.partsByShard ?? []
        round += 1
        guard !partsByShard.isEmpty else {
            completeOrWait()
            return
        }
        phase = .reading(missing: partsByShard.count)
        let reader = params.reader
        let limit = params.maxBytes
        let quota = params.quota
        for (shard, parts) in partsByShard {
            guard shard != home.context.index else {
                let quotaTimer = quota?.startTimer()
                let indexedResults = home.read(
                    parts, for: reader, limit: limit, isFirstRead: isFirstRead)
                quotaTimer?.stop()
                handleReadResults(indexedResults)
                continue
            }
            let me = LoopBound(self, on: home.context.loop)
            home.peers[shard].runCoalesced { replicaManager in
                let quotaTimer = quota?.startTimer()
                let indexedResults = replicaManager.read(
                    parts, for: reader, limit: limit, isFirstRead: isFirstRead)
                quotaTimer?.stop()
                me.runCoalesced { $0.handleReadResults(indexedResults) }
            }
        }
    }

    private func handleReadResults(_ indexedResults: [(Int, FetchPartitionResult)]) {
        guard case .reading(let missing) = phase else {
            preconditionFailure("read results arrived outside the reading phase")
        }
        for (index, result) in indexedResults { plan?.results[index] = result }
        phase = .reading(missing: missing - 1)
        if missing == 1 { completeOrWait() }
    }

    private func completeOrWait() {
        if round == 1, needsReadBarrier {
            awaitAcknowledgedWrites()
        } else if isOverdue || isSatisfied {
            complete()
        } else if hasNewPartitions {
            read()
        } else {
            wait()
        }
    }

    /// True if the fetch must wait at a `ReadBarrier`, because its response would omit acknowledged records that are
    /// still above the high watermark. A consumer that is catching up does not wait, because it must fetch again
    /// anyway.
    private var needsReadBarrier: Bool {
        guard let results = plan?.results else { return false }
        return results.contains { $0.omitsAcknowledgedRecords } && !results.contains { $0.hasMore }
    }

    /// Waits until the acknowledged records are below the high watermark, and then reads the partitions again.
    private func awaitAcknowledgedWrites() {
        guard let plan else { preconditionFailure("a fetch must read before it waits") }
        let parts = plan.partsByShard.flatMap(\.parts).filter {
            plan.results[$0.index].omitsAcknowledgedRecords
        }
        let partsByShard = home.context.node.byShard(parts, \.key)
        phase = .reading(missing: partsByShard.count)
        let me = LoopBound(self, on: home.context.loop)
        for (shard, parts) in partsByShard {
            home.peers[shard].runCoalesced { replicaManager in
                replicaManager.afterAcknowledgedWrites(to: parts.map(\.key)) {
                    me.runCoalesced { $0.barrierPassed() }
                }
            }
        }
    }

    private func barrierPassed() {
        guard case .reading(let missing) = phase else {
            preconditionFailure("a fetch stays in the reading phase until its barriers have passed")
        }
        phase = .reading(missing: missing - 1)
        if missing == 1 { read() }
    }

    /// True if the results read so far are enough to send the response.
    private var isSatisfied: Bool {
        guard let plan else { preconditionFailure("a fetch must read before it completes") }
        // A fetch without partitions has nothing to wait for.
        return plan.results.isEmpty && !plan.mayGainPartitions
            || plan.results.contains { $0.isUrgent || $0.isResponseFull }
            || plan.results.reduce(0) { $0 + $1.recordBytes } >= params.minBytes
    }

    private func wait() {
        phase = .waiting
        // Capture `self` strongly. If no partition is watched, only this timer keeps the parked fetch alive.
        timer =
            timer ?? home.context.loop.scheduleTimer(at: params.deadline) { self.deadlineReached() }
        watches = []
        let me = LoopBound(self, on: home.context.loop)
        let round = self.round
        let reader = params.reader
        guard let plan else { preconditionFailure("a fetch must read before it waits") }
        let seen = plan.results
        if params.minBytes > 1 {
            let memory = seen.reduce(0) {
                $0 + ($1.records.isEmpty ? 0 : SendQueueMemoryEstimate.memory(of: $1.records))
            }
            copies = memory == 0 ? nil : home.context.node.responseBudget.charge(memory)
        }
        let listener = LoopBound<any FetchWatchListener>(self, on: home.context.loop)
        for (shard, parts) in plan.partsByShard {
            guard shard != home.context.index else {
                watches.append(home.watch(parts, past: seen, for: reader, listener, round: round))
                continue
            }
            home.peers[shard].runCoalesced { replicaManager in
                let watch = replicaManager.watch(
                    parts, past: seen, for: reader, listener, round: round)
                me.runCoalesced { $0.addWatch(by: watch, round: round) }
            }
        }
    }

    private func addWatch(by watch: LoopBound<FetchWatch>, round: Int) {
        guard case .waiting = phase, round == self.round else {
            watch.runCoalesced { $0.cancel() }
            return
        }
        watches.append(watch)
    }

    /// Reads the partitions again after a watched partition has changed. A wakeup from an earlier `round` is ignored.
    func woken(round: Int) {
        guard case .waiting = phase, round == self.round else { return }
        cancelWatches()
        read()
    }

    package func interrupt() {
        isOverdue = true
        guard case .waiting = phase else { return }
        complete()
    }

    private func deadlineReached() {
        timer = nil
        isOverdue = true
        guard case .waiting = phase else { return }
        home.context.metrics.fetchExpired(isFollower: params.reader.isFollower)
        complete()
    }

    package func processEnded() {
        watches = []
        callbacks = nil
    }

    private func cancelWatches() {
        for watch in watches { watch.runCoalesced { $0.cancel() } }
        watches = []
    }

    private func complete() {
        phase = .completed
        cancelWatches()
        if let timer { home.context.loop.cancelTimer(timer) }
        timer = nil
        limitTotal()
        let results = plan?.results ?? []
        plan = nil
        copies = nil
        callbacks.take()?.finish(results)
    }

    /// Trims the results to the limits of the fetch and of each partition, because each loop read with the full limit
    /// and may have returned an oversized batch. Only the first non-empty result keeps such a batch (KIP-74).
    private func limitTotal() {
        guard var results = plan?.results else { return }
        plan?.results = []
        defer { plan?.results = results }
        if let partsByShard = plan?.partsByShard, partsByShard.count > 1,
            let first = results.firstIndex(where: { !$0.records.isEmpty })
        {
            for (_, parts) in partsByShard {
                for part in parts where part.index > first {
                    let limit = max(part.target.maxBytes, 0)
                    if results[part.index].recordBytes > limit {
                        results[part.index].limitRecords(to: limit)
                    }
                }
            }
        }
        var remainingBytes = params.maxBytes
        var isFirst = true
        for index in results.indices where !results[index].records.isEmpty {
            if !isFirst, results[index].recordBytes > remainingBytes {
                results[index].limitRecords(to: max(remainingBytes, 0))
            }
            isFirst = false
            remainingBytes -= results[index].recordBytes
        }
    }
}

extension Node {
    /// Groups the partitions of a fetch by shard. The compiler does not specialize the generic function for a caller in
    /// another module, which would cost each fetch about 4,000 instructions.
    package func byShard(
        _ partitions: [ResolvedFetchPartition]
    ) -> [(shard: Int, parts: [ResolvedFetchPartition])] {
        byShard(partitions, \.key)
    }
}
