package import Model
internal import Ports
internal import Replicas
internal import ServerCore
package import Shares

/// The request-level parameters of a share fetch.
package struct ShareFetchParams: Sendable {
    package let member: ShareSessionKey
    package let options: ShareAcquireParams
    package let minBytes: Int
    package let maxBytes: Int
    package let deadline: Instant

    package init(
        member: ShareSessionKey, options: ShareAcquireParams, minBytes: Int, maxBytes: Int,
        deadline: Instant
    ) {
        self.member = member
        self.options = options
        self.minBytes = minBytes
        self.maxBytes = maxBytes
        self.deadline = deadline
    }
}

/// A ShareFetch request in progress, like Kafka's `DelayedShareFetch`. It acquires records from the shards that own its
/// partitions, and waits if none are available. Confined to the connection's loop.
///
/// It queries the shards sequentially, so that their total stays within the member's limit. If `minBytes` exceeds 1, it
/// first measures the available bytes, because acquired records are locked and must not be held while it waits.
package final class ShareFetchOperation: ParkedFetch {
    private enum Phase {
        /// The request's acknowledgements are still being persisted.
        case new
        case acquiring
        case waiting
        case completed
    }

    private let homeShard: SharePartitionManager
    private let params: ShareFetchParams
    private let parts: [(shard: Int, parts: [ShareFetchPartitionEntry])]
    private var results: [SharePartitionResult]
    private let finish: ([SharePartitionResult]) -> Void
    private var phase = Phase.new
    private var round = 0
    /// The index of the next shard to query in the current acquisition attempt.
    private var next = 0
    private var isMeasuring = false
    private var isOverdue = false
    /// True if the fetch must complete without waiting for more records.
    private var isInterrupted = false
    private var timer: TimerID?
    private var watches: [LoopBound<ShareFetchWatch>] = []
    /// The `ShareWakeupToken` that this fetch received when a partition woke it. The fetch releases the token after it
    /// has tried to acquire records.
    private var wakeupToken: ShareWakeupToken?

    /// - Parameter finish: Called once, with one result per partition.
    package init(
        homeShard: SharePartitionManager, params: ShareFetchParams, _ keys: [PartitionKey],
        finish: @escaping ([SharePartitionResult]) -> Void
    ) {
        self.homeShard = homeShard
        self.params = params
        self.finish = finish
        results = Array(repeating: SharePartitionResult(), count: keys.count)
        let all = keys.enumerated().map {
            ShareFetchPartitionEntry(index: $0.offset, key: $0.element)
        }
        // Start with the shard that owns the first partition, to preserve the rotation of partitions.
        let byShard = homeShard.context.node.byShard(all, \.key)
        let first = byShard.firstIndex { $0.parts.first?.index == 0 } ?? 0
        parts = Array(byShard[first...] + byShard[..<first])
    }

    package var isCompleted: Bool { phase == .completed }

    package func begin() {
        if params.deadline <= homeShard.context.loop.now { isOverdue = true }
        guard !parts.isEmpty, params.options.recordsMax > 0, params.maxBytes > 0 else {
            return complete()
        }
        startRound()
    }

    private func startRound() {
        phase = .acquiring
        round += 1
        next = 0
        isMeasuring = params.minBytes > 1 && !isOverdue
        for index in results.indices { results[index] = SharePartitionResult() }
        queryNextShard()
    }

    private func queryNextShard() {
        let count = results.reduce(0) { $0 + $1.count }
        let bytes = results.reduce(0) { $0 + $1.recordBytes }
        guard next < parts.count, !isInterrupted, count < params.options.recordsMax,
            bytes < params.maxBytes
        else { return finishRound() }
        let (shard, parts) = parts[next]
        next += 1
        var options = params.options
        options.recordsMax -= count
        let request = ShareAcquireRequest(
            member: params.member, options: options, bytesMax: params.maxBytes - bytes,
            minOneBatch: count == 0, isMeasuring: isMeasuring)
        let boundSelf = LoopBound(self, on: homeShard.context.loop)
        homeShard.peers[shard].run { shares in
            let shardResults = shares.acquire(parts, request)
            boundSelf.run { $0.shardResponded(shardResults) }
        }
    }

    private func shardResponded(_ shardResults: [(Int, SharePartitionResult)]) {
        for (index, result) in shardResults { results[index] = result }
        queryNextShard()
    }

    private func finishRound() {
        defer { releaseWakeupToken() }
        let hasResults = results.contains {
            $0.count > 0 || $0.error != .none || $0.isSessionClosed || $0.wasOutOfRange
        }
        if isMeasuring {
            let availableBytes = results.reduce(0) { $0 + $1.availableBytes }
            guard hasResults || availableBytes >= params.minBytes else { return wait() }
            isOverdue = true
            startRound()
        } else if hasResults || isOverdue || isInterrupted {
            complete()
        } else if results.contains(where: \.isScanIncomplete) {
            // Continue in a later loop iteration, because this one has already scanned many batches.
            let boundSelf = LoopBound(self, on: homeShard.context.loop)
            homeShard.context.loop.post { boundSelf.take().continueScan() }
        } else {
            wait()
        }
    }

    private func continueScan() {
        if isInterrupted { complete() } else { startRound() }
    }

    private func wait() {
        guard !isInterrupted else { return complete() }
        phase = .waiting
        watches = []
        if timer == nil {
            // The capture is strong, because nothing else retains a parked fetch.
            timer = homeShard.context.loop.scheduleTimer(at: params.deadline) {
                self.deadlineReached()
            }
        }
        let boundSelf = LoopBound(self, on: homeShard.context.loop)
        let (round, group) = (round, params.member.group)
        for (shard, parts) in parts {
            let seenChangeCounts = parts.map {
                (key: $0.key, seenChangeCount: results[$0.index].seenChangeCount)
            }
            homeShard.peers[shard].run { shares in
                let watch = ShareFetchWatch(operation: boundSelf, round: round)
                shares.watch(seenChangeCounts, of: group, watch)
                let bound = LoopBound(watch, on: shares.context.loop)
                boundSelf.run { $0.registerWatch(by: bound, round: round) }
            }
        }
    }

    private func registerWatch(by watch: LoopBound<ShareFetchWatch>, round: Int) {
        guard phase == .waiting, round == self.round else { return watch.run { $0.cancel() } }
        watches.append(watch)
    }

    /// Retries the fetch after a partition has reported new records or a state change.
    func wake(round: Int, _ wakeupToken: ShareWakeupToken?) {
        guard phase == .waiting, round == self.round else {
            wakeupToken?.end()
            return
        }
        self.wakeupToken = wakeupToken
        cancelWatches()
        startRound()
    }

    package func interrupt() {
        switch phase {
        // The fetch makes one attempt and does not wait.
        case .new: isOverdue = true
        case .acquiring: isInterrupted = true
        case .waiting: complete()
        case .completed: break
        }
    }

    private func deadlineReached() {
        timer = nil
        isOverdue = true
        guard phase == .waiting else { return }
        // At the deadline, return the available records even if they are fewer than `minBytes`.
        if params.minBytes > 1 {
            cancelWatches()
            startRound()
        } else {
            complete()
        }
    }

    package func processEnded() { watches = [] }

    private func releaseWakeupToken() {
        wakeupToken?.end()
        wakeupToken = nil
    }

    private func cancelWatches() {
        for watch in watches { watch.run { $0.cancel() } }
        watches = []
    }

    private func complete() {
        phase = .completed
        cancelWatches()
        if let timer { homeShard.context.loop.cancelTimer(timer) }
        timer = nil
        finish(results)
    }
}
