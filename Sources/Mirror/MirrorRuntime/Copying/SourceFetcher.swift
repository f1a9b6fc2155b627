internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import InternalRecords
internal import MirrorCore
internal import Model
internal import Ports
internal import WireMessages

/// The local copy of one partition of the source cluster. A `SourceFetcher` fetches the partition's batches and passes
/// them to this object.
protocol CopyTarget: AnyObject {
    var copy: PartitionCopy { get set }
    var sourceTopicID: TopicID { get }
    /// The reason why the latest attempt to fetch made no progress, or nil if that attempt succeeded.
    var problem: String? { get set }
    /// The earliest time of the next fetch.
    var retryTime: Instant { get set }
    var gapRules: PartitionCopy.GapRules { get }
    /// The offset from which the next fetch must reread the source cluster's log for a `TombstoneCheck`, or nil if the
    /// next fetch copies new records.
    var checkOffset: Offset? { get }

    /// Returns true if this copy of the partition can accept more batches from the source cluster.
    ///
    /// - Parameter leaderEpoch: The partition's leader epoch in the source cluster.
    func isReady(forSourceEpoch leaderEpoch: LeaderEpoch) -> Bool
    /// Appends newly fetched batches to the end of the local log. Called after each successful Fetch response.
    func append(_ append: PartitionCopy.Append)
    /// Compares records of the source cluster with the same part of the local log, to detect tombstones that the mirror
    /// has missed. A key that exists only in the local log is a sign of a missed tombstone.
    ///
    /// - Parameter response: The source records from `checkOffset` on, which the mirror has fetched for this
    ///   comparison. Empty if the fetch has failed.
    func check(_ response: PartitionCopy.Response)
    /// Called if the source cluster's log has diverged from the local copy (KIP-320). In the source's log, the leader
    /// epoch `epoch` ends at the offset `end`, but the local copy has records beyond that offset.
    func sourceDiverged(in epoch: LeaderEpoch, at end: Offset)
    /// Called if the source cluster denies READ on the topic.
    func accessDenied()
}

/// Fetches records from a mirror's source cluster, and passes them to each partition's `PartitionCopy` state machine.
/// The fetcher keeps one Fetch request in flight to each source broker that leads any of these partitions. Use the
/// fetcher on only one event loop.
final class SourceFetcher {
    /// The fetch state of one leader of the source cluster.
    private final class Leader {
        /// The partitions that the mirror fetches from this source broker. If a response cannot hold the records of all
        /// partitions, the first partition in this list is served first.
        var targets: [any CopyTarget] = []
        let session = SourceFetchSession()
        var isFetching = false
        var overdueTime = Instant.zero
        var nextFetchTime = Instant.zero
    }

    /// One partition of a Fetch request to the source cluster, with the target that receives the fetched records.
    private struct Fetch {
        let target: any CopyTarget
        let request: BackupSession.Fetch
        var isCheck = false
    }

    private static let responseBytesMax = 3 << 20
    /// The delay before the next fetch after a response that is smaller than `smallResponseBytes`. New batches
    /// accumulate in the source cluster during the delay, so the mirror does not need a separate Fetch request for each
    /// batch.
    private static let linger = Duration.milliseconds(25)
    private static let smallResponseBytes = 256 << 10
    private static let retryBackoff = Duration.milliseconds(200)
    private static let overdueInterval = Duration.seconds(1)
    /// The minimum and maximum interval between two Metadata requests while all fetches succeed. Between these limits,
    /// the interval grows with the number of partitions in the Metadata response.
    private static let refreshIntervals = Duration.seconds(10)...Duration.seconds(60)
    private static let refreshIntervalPerPartition = Duration.milliseconds(60)
    /// How long a source broker may delay its Fetch response while it has no new records.
    private static let fetchWait = Duration.milliseconds(500)

    /// This fetcher's share of the mirror's throttle, or nil for no limit.
    var bytesPerSecond: Int?
    /// The reason why the source cluster's metadata could not be read, or nil if the latest Metadata request has
    /// succeeded.
    private(set) var problem: String?
    private let source: SourceCluster
    private let clusterID: String
    private let loop: any EventLoop
    private var targets: [any CopyTarget] = []
    private var leaders: [BrokerID: Leader] = [:]
    private var topology: ClusterTopology?
    /// A counter that increases whenever the cached metadata of the source cluster must be read again before the next
    /// fetch. That is the case after a partition was added and after a new connection was opened.
    private var invalidationCount = 1
    /// The value of `invalidationCount` when the source cluster's metadata was last read successfully.
    private var refreshedCount = 0
    /// The time of the next Metadata request to the source cluster, or nil while such a request is in flight.
    private var refreshTime: Instant? = .zero
    private var connectionCount = 0
    private var throttledUntil = Instant.zero
    private var nextPoll: (time: Instant, timer: TimerID)?
    private var isClosed = false

    init(_ mirror: MirrorSource) {
        source = mirror.makeClient(timeout: nil)
        (clusterID, loop) = (mirror.definition.sourceClusterID, source.admin.loop)
    }

    /// Replaces the partitions that this fetcher copies. `new` must be sorted by partition.
    func assign(_ new: [any CopyTarget]) {
        guard !new.elementsEqual(targets, by: ===) else { return }
        let known = Set(targets.map { ObjectIdentifier($0) })
        targets = new
        if new.contains(where: { !known.contains(ObjectIdentifier($0)) }) { invalidate() }
        groupByLeader()
    }

    func close() {
        (isClosed, targets, leaders) = (true, [], [:])
        source.admin.close()
    }

    // MARK: Metadata

    private func invalidate() {
        invalidationCount += 1
        refresh(after: .zero)
    }

    private func refresh(after delay: Duration) {
        refreshTime = refreshTime.map { min($0, loop.now + delay) }
        schedulePoll(at: loop.now + delay)
    }

    private func refreshNow() {
        refreshTime = nil
        source.topology(ofCluster: clusterID) { [self] result in
            guard let found = result.value else { return finishRefresh(result.error) }
            _ = noteNewConnections()
            (topology, refreshedCount) = (found, invalidationCount)
            finishRefresh(nil)
        }
    }

    private func finishRefresh(_ error: BackupError?) {
        problem = error?.description
        let isCurrent = refreshedCount == invalidationCount
        let scaled = Self.refreshIntervalPerPartition * source.listedPartitionCount
        let interval = min(
            max(scaled, Self.refreshIntervals.lowerBound), Self.refreshIntervals.upperBound)
        let delay = error != nil ? Self.retryBackoff : isCurrent ? interval : .zero
        refreshTime = loop.now + delay
        groupByLeader()
        schedulePoll(at: loop.now)
    }

    /// Groups the partitions by their leader in the source cluster, so that they can be fetched.
    ///
    /// A partition is left out if the source cluster has recreated its topic, or if its leader epoch in the source is
    /// lower than the epoch of the records that were already copied. In both cases, a Fetch response could wrongly
    /// suggest that the source cluster has lost records.
    private func groupByLeader() {
        for leader in leaders.values { leader.targets = [] }
        guard let topology else { return }
        for target in targets {
            let sourceLeader = topology.partitions[target.copy.partition]?.leader
            target.copy.isSourceOffline = sourceLeader == BrokerID.none
            guard let found = topology.partitions[target.copy.partition],
                found.topicID == target.sourceTopicID, found.leader != .none
            else {
                target.problem = "The partition has no leader in the source."
                refresh(after: Self.retryBackoff)
                continue
            }
            guard found.leaderEpoch >= target.copy.lastEpoch else {
                target.problem =
                    "The source's leader epoch is lower than the epoch of the copied records. The "
                    + "source may have been restored from an earlier state."
                refresh(after: Self.retryBackoff)
                continue
            }
            let leader = leaders[found.leader] ?? Leader()
            leaders[found.leader] = leader
            leader.targets.append(target)
        }
    }

    /// Returns true if the mirror has opened a new connection to the source cluster since the last call.
    ///
    /// A new connection can mean that a source broker has restarted with a different log. In that case, this method
    /// requests a new check for log divergence in every partition.
    private func noteNewConnections() -> Bool {
        guard source.admin.connectionCount != connectionCount else { return false }
        connectionCount = source.admin.connectionCount
        for target in targets { target.copy.requireComparison() }
        invalidate()
        return true
    }

    // MARK: Fetching

    private func schedulePoll(at time: Instant) {
        guard !isClosed, time < nextPoll?.time ?? .distantFuture else { return }
        if let nextPoll { loop.cancelTimer(nextPoll.timer) }
        nextPoll = (time, loop.scheduleTimer(at: time) { [weak self] in self?.poll() })
    }

    private func poll() {
        nextPoll = nil
        guard !isClosed, !targets.isEmpty else { return }
        _ = noteNewConnections()
        if let refreshTime {
            refreshTime <= loop.now ? refreshNow() : schedulePoll(at: refreshTime)
        }
        guard refreshedCount == invalidationCount, let topology else { return }
        for (_, leader) in leaders.sorted(by: { $0.key < $1.key }) where !leader.targets.isEmpty {
            if leader.isFetching {
                checkOverdue(leader)
                continue
            }
            let time = max(leader.nextFetchTime, throttledUntil)
            time <= loop.now ? fetch(from: leader, in: topology) : schedulePoll(at: time)
        }
    }

    /// Reads the source cluster's metadata again while a Fetch response is overdue, because the partitions may have new
    /// leaders long before the request times out.
    private func checkOverdue(_ leader: Leader) {
        if leader.overdueTime <= loop.now {
            leader.overdueTime = loop.now + Self.overdueInterval
            refresh(after: .zero)
        }
        schedulePoll(at: leader.overdueTime)
    }

    private func fetch(from leader: Leader, in topology: ClusterTopology) {
        var fetches: [Fetch] = []
        // `mayWait` allows the source broker to delay its response until it has new records (long polling). That delay
        // also postpones the next Fetch request. Disable long polling if a partition needs another fetch soon:
        // - The partition is left out of this request, because it cannot accept records yet.
        // - The mirror is still comparing the partition's log with the source cluster's log.
        var mayWait = true
        for target in leader.targets where target.copy.failure == nil {
            let epoch = topology.partitions[target.copy.partition]?.leaderEpoch ?? LeaderEpoch.none
            guard target.retryTime <= loop.now else { continue }
            guard target.isReady(forSourceEpoch: epoch) else {
                mayWait = false
                continue
            }
            mayWait = mayWait && target.copy.isConfirmed(in: epoch) && target.copy.check == nil
            if let offset = target.checkOffset, target.copy.isConfirmed(in: epoch) {
                let request = BackupSession.Fetch(
                    partition: target.copy.partition, offset: offset, lastFetchedEpoch: .none,
                    leaderEpoch: epoch)
                fetches.append(Fetch(target: target, request: request, isCheck: true))
            } else {
                let request = target.copy.nextFetch(leaderEpoch: epoch)
                fetches.append(Fetch(target: target, request: request))
            }
        }
        guard !fetches.isEmpty else {
            return schedulePoll(at: loop.now + (mayWait ? Self.retryBackoff : .milliseconds(5)))
        }
        (leader.isFetching, leader.overdueTime) = (true, loop.now + Self.overdueInterval)
        schedulePoll(at: leader.overdueTime)
        let (count, limit) = (invalidationCount, bytesPerSecond.map { max($0 / 4, 1) })
        let latestReadTime = loop.wallTime + Self.fetchWait
        source.fetchPartitions(
            fetches.map(\.request), in: topology,
            bytesMax: min(limit ?? .max, Self.responseBytesMax),
            waitsForRecords: mayWait, for: Self.fetchWait, session: leader.session
        ) { [self] results in
            guard !isClosed else { return }
            _ = noteNewConnections()
            let size = results.values.values.reduce(0) { $0 + ($1.records?.count ?? 0) }
            if let bytesPerSecond {
                throttledUntil = max(throttledUntil, loop.now) + .seconds(1) * size / bytesPerSecond
            }
            let isValid = count == invalidationCount
            let time = min(latestReadTime, loop.wallTime)
            let outOfRange = isValid ? receive(results, of: fetches, from: leader, at: time) : []
            lookUpLogStarts(of: outOfRange, in: topology) { [self] in
                leader.isFetching = false
                leader.nextFetchTime =
                    loop.now + (size < Self.smallResponseBytes ? Self.linger : .zero)
                schedulePoll(at: leader.nextFetchTime)
            }
        }
    }

    /// Passes each partition's part of a Fetch response to its `CopyTarget`. Returns the targets for which the source
    /// cluster has returned OFFSET_OUT_OF_RANGE.
    private func receive(
        _ results: SourceCluster.PartitionResults<FetchResponse.PartitionData>,
        of fetches: [Fetch], from leader: Leader, at time: Timestamp
    ) -> [any CopyTarget] {
        var outOfRange: [any CopyTarget] = []
        var lastServed: (any CopyTarget)?
        let assigned = Set(leader.targets.map { ObjectIdentifier($0) })
        for fetch in fetches where assigned.contains(ObjectIdentifier(fetch.target)) {
            let (target, request) = (fetch.target, fetch.request)
            guard let found = results.values[request.partition] else {
                // The response lacks this partition. Either the request has failed, or the source broker is throttling
                // this client. Throttling is not an error, so back off only if the request has failed.
                if let failure = results.failure { backOff(target, "\(failure)") }
                continue
            }
            target.copy.responseTime = time
            if found.records?.isEmpty == false { lastServed = target }
            var response = PartitionCopy.Response(
                found.records ?? .empty, highWatermark: Offset(max(found.highWatermark, 0)),
                time: time)
            (response.logStartOffset, response.lastStableOffset) = (
                Offset(found.logStartOffset), Offset(found.lastStableOffset)
            )
            switch found.errorCode {
            // Ignore the error code if the fetch only reads records to check for missed tombstones (`TombstoneCheck`).
            // The partition's next regular fetch gets the same error and handles it.
            case _ where fetch.isCheck: target.check(response)
            case .none where found.divergingEpoch.endOffset >= 0:
                target.sourceDiverged(
                    in: LeaderEpoch(found.divergingEpoch.epoch),
                    at: Offset(found.divergingEpoch.endOffset))
            case .none: receive(response, of: request, for: target)
            case .offsetOutOfRange:
                target.copy.receiveOutOfRange(of: request)
                outOfRange.append(target)
            case .topicAuthorizationFailed: target.accessDenied()
            case let code: backOff(target, "The source has returned \(code).")
            }
        }
        if let index = leader.targets.firstIndex(where: { $0 === lastServed }) {
            leader.targets = Array(leader.targets[(index + 1)...] + leader.targets[...index])
        }
        return outOfRange
    }

    private func receive(
        _ response: PartitionCopy.Response, of request: BackupSession.Fetch,
        for target: any CopyTarget
    ) {
        do throws(BackupError) {
            let append = try target.copy.receive(
                response, of: request, rules: target.gapRules, now: loop.wallTime)
            target.problem = nil
            target.append(append)
        } catch {
            backOff(target, error.description)
        }
    }

    private func backOff(_ target: any CopyTarget, _ problem: String) {
        (target.problem, target.retryTime) = (problem, loop.now + Self.retryBackoff)
        refresh(after: Self.retryBackoff / 2)
    }

    private func lookUpLogStarts(
        of targets: [any CopyTarget], in topology: ClusterTopology, then: @escaping () -> Void
    ) {
        source.offsets(.earliest, of: targets.map(\.copy.partition).sorted(), in: topology) {
            [self] results in
            for target in targets where !isClosed {
                if let start = results.values[target.copy.partition] {
                    let rules = target.gapRules
                    target.copy.receive(logStart: start, rules: rules)
                } else {
                    backOff(
                        target,
                        results.failure?.description ?? "The source has no log start offset.")
                }
            }
            then()
        }
    }
}
