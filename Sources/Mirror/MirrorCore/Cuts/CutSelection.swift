internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The computation of a mirror's new failover cuts, which are the offsets at which a failover would end the logs
/// (decision 0501). For each set of partitions that transactions connect (`CutGroup`), it selects the newest
/// `CutAttempt` whose high watermarks the mirror has copied.
package struct CutSelection {
    /// The reason why a set of partitions (`CutGroup`) gets no new failover cut.
    package enum Obstacle: Equatable {
        /// The destination has not committed this partition's records up to the high watermark that was read from the
        /// source cluster.
        case behind(TopicPartition)
        /// The newest offsets that were read from the source cluster cannot be used for this partition, for example
        /// because the partition was unreadable. See `CutAttempt.Status.invalid`.
        case invalid(TopicPartition)
        /// The source cluster's high watermark of this partition is below the stored failover cut.
        case belowStoredCut(TopicPartition)
        /// The high watermarks must be read again to decide whether the failover cut includes this producer's
        /// transaction.
        case undecided(TopicPartition, ProducerID)
        /// A transaction may have written to this partition, whose producers are unknown.
        case unknownProducers(TopicPartition)
        /// A topic with transactions is not being copied, and the operator has not paused that topic.
        case notCopied(MirroredTopic)
    }

    /// The time for which an unreadable source partition delays the failover cuts of all topics with transactions.
    /// After that time, the partition delays only the topics that its known producers use.
    package static let unreadableGracePeriod = Duration.seconds(5)

    /// One reason for each set of partitions (`CutGroup`) that has no new failover cut.
    package private(set) var obstacles: [Obstacle] = []
    /// True if a partition has not been copied up to the newest high watermark of the source yet, but has little lag
    /// and is likely to get there soon.
    package private(set) var isCatchingUp = false
    /// The source partitions for which the mirror's coordinator must send DescribeProducers requests, in ascending
    /// order.
    package private(set) var partitionsToDescribe: [TopicPartition] = []
    private let history: CutHistory
    private let topics: [MirroredTopic]
    private let progress: [TopicPartition: CopyProgress]
    /// The transactional producers of each partition, as far as they are known.
    private var producers: [TopicPartition: Set<ProducerID>] = [:]
    private var partitionWithUnknownProducers: TopicPartition?
    private var found = MirrorCut()
    /// The results of each `CutAttempt` that has yielded a failover cut, keyed by the attempt's index in the history. A
    /// result lists the partitions whose cuts come from that attempt, and the transactions in `__consumer_offsets` that
    /// these cuts include.
    private var completed:
        [Int: (
            partitions: Set<TopicPartition>, offsetTransactions: [TopicPartition: [TransactionPart]]
        )] =
            [:]

    /// Computes the newest possible failover cuts from the attempts in `history`.
    ///
    /// - Parameters:
    ///   - topics: The mirror's topics that have not failed over, in the order of their names.
    ///   - progress: The progress of these topics, and of `__consumer_offsets` if the mirror reads that topic.
    package init(
        from history: CutHistory, topics: [MirroredTopic],
        progress: [TopicPartition: CopyProgress], now: Instant
    ) {
        (self.history, self.topics, self.progress) = (history, topics, progress)
        guard let newest = history.attempts.last else { return }
        isCatchingUp = progress.contains {
            !$0.value.isLagging && newest.status(of: $0.key, $0.value) == .behind
        }
        let groups = CutGroup.all(of: topics, topicsByProducer: connectTopics(at: newest))
        if groups.contains(where: { !$0.producers.isEmpty }) {
            findUnknownProducers(at: newest, now: now)
        }
        for group in groups {
            if let obstacle = advance(group) { obstacles.append(obstacle) }
        }
    }

    /// Returns the new failover cuts, together with the committed offsets that the source cluster's consumer groups had
    /// at these cuts.
    package func makeCut() -> MirrorCut {
        var cut = found
        for (index, (partitions, transactions)) in completed {
            var offsets: [GroupPartition: GroupOffset] = [:]
            switch history.attempts[index].groupOffsets {
            case .snapshots(let snapshots, let isComplete):
                for (partition, snapshot) in snapshots.sorted(by: { $0.key < $1.key }) {
                    offsets.merge(snapshot.offsets(including: transactions[partition] ?? [])) { $1 }
                }
                if !isComplete { cut.lacksGroups = true }
            case .fetched(let fetched):
                offsets = fetched
                if !fetched.isEmpty { cut.hasExactOffsets = false }
            }
            cut.groupOffsets.merge(offsets.filter { partitions.contains($0.key.partition) }) { $1 }
        }
        for topic in topics where topic.state.phase.isCopying {
            let keys = topic.state.partitions.indices.map { PartitionKey(topic.id, Int32($0)) }
            let times = keys.compactMap { (cut.attempts[$0] ?? history.completions[$0])?.time }
            if times.count == keys.count { cut.times[topic.name] = times.min() }
        }
        cut.maxProducerID = progress.values.map(\.maxProducerID).max() ?? -1
        return cut
    }

    // MARK: Producers

    /// Collects the transactional producers of all partitions. Returns, for each producer, the topics to which the
    /// producer has written or for which it has committed group offsets.
    private mutating func connectTopics(at newest: CutAttempt) -> [ProducerID: Set<Identifier>] {
        producers = progress.mapValues(\.producers)
        for (partition, description) in history.descriptions {
            producers[partition, default: []].formUnion(description.producers ?? [])
        }
        var connected: [ProducerID: Set<Identifier>] = [:]
        for (partition, ids) in producers where !ids.isEmpty {
            found.transactionalTopics.insert(partition.topic)
            for id in ids { connected[id, default: []].insert(partition.topic) }
        }
        for copy in progress.values { connected.merge(copy.inputTopics) { $0.union($1) } }
        // Group offsets that were fetched from the group coordinators do not show which transactional producer has
        // committed them. Assume that every such producer has committed offsets for every topic that has group offsets.
        if case .fetched(let offsets) = newest.groupOffsets {
            let inputs = Set(offsets.keys.map(\.partition.topic))
            connected = connected.mapValues { $0.union(inputs) }
        }
        return connected
    }

    /// Finds the source partitions whose transactional producers are not all known, because the partitions have records
    /// that the mirror has not copied yet. The mirror must send DescribeProducers requests for these partitions.
    private mutating func findUnknownProducers(at newest: CutAttempt, now: Instant) {
        let states = Dictionary(topics.map { ($0.name, $0.state) }) { $1 }
        partitionsToDescribe = newest.sourcePartitions.filter { partition in
            (states[partition.topic] != nil || progress[partition] != nil)
                && newest.status(of: partition, progress[partition]) != .reached
                && history.descriptions[partition]?.attemptNumber != newest.number
        }.sorted()
        partitionWithUnknownProducers = partitionsToDescribe.first { partition in
            let description = history.descriptions[partition]
            guard let since = description?.failingSince, now - since >= Self.unreadableGracePeriod
            else { return true }
            guard let state = states[partition.topic], state.phase != .paused else { return false }
            // The partition has been unreadable for longer than the grace period, so assume that it has only its last
            // known producers. The producers still count as unknown if the topic is new, or if the topic has
            // transactions and the partition's producers were never read.
            let isNew = !state.hasCut && !state.isInFirstCopy
            return isNew
                || state.hasTransactions && progress[partition] == nil
                    && description?.producers == nil
        }
    }

    // MARK: Groups

    /// Computes the newest possible failover cut for a set of partitions. Returns nil on success, or the reason why the
    /// partitions get no new cut.
    private mutating func advance(_ group: CutGroup) -> Obstacle? {
        let copying = group.topics.filter(\.state.phase.isCopying)
        guard !copying.isEmpty else { return nil }
        // The initial copy of a topic can take hours, so it must not keep the other topics from getting new failover
        // cuts.
        let hasCut = copying.contains { !$0.state.isInFirstCopy }
        let missing = group.topics.first { topic in
            let state = topic.state
            guard !state.phase.isCopying, state.phase != .paused else { return false }
            guard state.phase == .failed else { return !hasCut || !state.isInFirstCopy }
            return state.hasTransactions || found.transactionalTopics.contains(topic.name)
        }
        if let missing { return .notCopied(missing) }
        if !group.producers.isEmpty, let partition = partitionWithUnknownProducers {
            return .unknownProducers(partition)
        }
        let obstacle = complete(copying, of: group)
        let established = copying.filter { !$0.state.isInFirstCopy }
        guard obstacle != nil, hasCut, established.count < copying.count else { return obstacle }
        return complete(established, of: group)
    }

    /// Computes the newest possible failover cut for the topics `included`, which belong to `group`. Returns nil on
    /// success, or the reason why the newest attempts yield no cut.
    private mutating func complete(_ included: [MirroredTopic], of group: CutGroup) -> Obstacle? {
        let members = included.flatMap(group.partitions)
        let last = members.compactMap { history.completions[$0.key]?.number }.max() ?? 0
        let offsetsPartitions = group.producers.isEmpty ? [] : offsetsPartitions(of: group)
        var obstacle: Obstacle?
        // The indexes of consecutive attempts whose high watermarks the mirror has reached in all `partitions`. A
        // failover cut that is computed from the first of these attempts also uses the high watermarks of the later
        // attempts.
        var window: (indexes: Range<Int>, partitions: [TopicPartition])?
        var startCount = 0
        for (index, attempt) in history.attempts.enumerated().reversed() {
            guard attempt.number > last, startCount < CutHistory.startsMax else { break }
            // Ignore a partition that the source cluster created after this attempt read the high watermarks. The
            // partition had no records at that time.
            let existing = members.filter { attempt.sourcePartitions.contains($0.name) }
            let partitions =
                existing.map(\.name) + offsetsPartitions.filter(attempt.sourcePartitions.contains)
            let cause =
                existing.isEmpty
                ? .invalid(members[0].name) : self.obstacle(to: attempt, partitions, existing)
            if let cause {
                (obstacle, window) = (obstacle ?? cause, nil)
                continue
            }
            let end = window.flatMap { $0.partitions == partitions ? $0.indexes.upperBound : nil }
            let indexes = index..<(end ?? index + 1)
            (window, startCount) = ((indexes, partitions), startCount + 1)
            if let undecided = addCut(of: partitions, attempts: indexes, producers: group.producers)
            {
                // No cut can be computed from these high watermarks. If this attempt is the newest attempt whose high
                // watermarks the mirror has reached, report why this attempt has failed. That reason replaces the
                // earlier reason that the mirror has not reached the high watermarks of a later attempt.
                if startCount == 1 { obstacle = undecided }
                continue
            }
            let completion = CutHistory.Completion(
                number: history.attempts[indexes.upperBound - 1].number, time: attempt.time)
            for member in existing { found.attempts[member.key] = completion }
            if !group.producers.isEmpty, let reason = uncertainty(ofCutAt: indexes) {
                for topic in included { found.uncertainties[topic.name] = reason }
            }
            found.omittedTopics.formUnion(
                Set(group.topics.map(\.name)).subtracting(included.map(\.name)))
            return nil
        }
        return obstacle
    }

    /// Returns a warning if the failover cut from the attempts at `indexes` may include only a part of a transaction,
    /// because a source partition was unreadable. Returns nil if the producers of all partitions were known.
    private func uncertainty(ofCutAt indexes: Range<Int>) -> String? {
        let last = history.attempts[indexes.upperBound - 1]
        let unread = partitionsToDescribe.first {
            last.sourcePartitions.contains($0) && last.status(of: $0, progress[$0]) != .reached
                && history.descriptions[$0]?.attemptNumber ?? 0 < last.number
        }
        return unread.map {
            "Partition \($0) could not be read in the source, so the cut can lack a transaction's part in "
                + "that partition."
        }
    }

    /// Returns the partitions of `__consumer_offsets` to which the transactional producers in `group.producers` have
    /// written.
    private func offsetsPartitions(of group: CutGroup) -> [TopicPartition] {
        producers.filter {
            $0.key.topic == TopicSelection.offsetsTopic
                && !$0.value.isDisjoint(with: group.producers)
        }.keys.sorted()
    }

    private func obstacle(
        to attempt: CutAttempt, _ partitions: [TopicPartition], _ members: [CutGroup.Member]
    ) -> Obstacle? {
        for partition in partitions {
            switch attempt.status(of: partition, progress[partition]) {
            case .reached: break
            case .behind: return .behind(partition)
            case .invalid: return .invalid(partition)
            }
        }
        // The first high watermark that the attempt has read for a partition must not be below the partition's stored
        // failover cut, because the destination's leaders no longer track the transactions that ended below that cut.
        return members.first { attempt.readings[0].highWatermarks[$0.name] ?? .none < $0.storedEnd }
            .map { .belowStoredCut($0.name) }
    }

    /// Computes a failover cut for `partitions` from the high watermarks of the attempts at `indexes`, and adds the cut
    /// to the result. Returns nil on success, or the reason why these high watermarks do not determine a cut.
    private mutating func addCut(
        of partitions: [TopicPartition], attempts indexes: Range<Int>, producers: Set<ProducerID>
    ) -> Obstacle? {
        let attempt = history.attempts[indexes.lowerBound]
        var readings = HighWatermarkReadings()
        for (index, reading) in history.attempts[indexes].flatMap(\.readings).enumerated() {
            if index > 0 {
                readings.record(
                    producersWithoutPendingMarkers: reading.producersWithoutPendingMarkers)
            }
            for partition in partitions
            where !readings.record(reading.highWatermarks[partition], of: partition, copiedEnd: nil)
            {
                return .invalid(partition)
            }
        }
        // Ignore the transactions that ended before the first of the attempts at `indexes` began, or that begin after
        // the last high watermark of these attempts. Such transactions cannot affect the failover cut.
        let logs = partitions.map { partition in
            let start =
                attempt.snapshots[partition]?.position
                ?? attempt.readings[0].highWatermarks[partition] ?? .zero
            let end = readings.lastHighWatermark(of: partition) ?? .zero
            let transactions = (progress[partition]?.transactions ?? []).filter {
                producers.contains($0.producerID) && $0.markerOffset ?? start >= start
                    && $0.offsets.lowerBound < end
            }
            return (partition: partition, transactions: transactions)
        }
        let cut: ConsistentCut
        do { cut = try readings.cut(through: logs) } catch {
            return .undecided(error.partition, error.producerID)
        }
        var result = completed.removeValue(forKey: indexes.lowerBound) ?? ([], [:])
        for (index, (partition, transactions)) in logs.enumerated() {
            let included = cut.includedTransactions(of: index)
            guard let logStart = attempt.logStarts[partition] else {
                result.offsetTransactions[partition, default: []] += included
                continue
            }
            result.partitions.insert(partition)
            found.add(
                partition, offsets: (logStart, cut.ends[index]), transactions: transactions,
                included: included)
            if attempt.number == history.attempts.last?.number {
                found.dataEnds[partition] = progress[partition]?.dataEnd
            }
        }
        completed[indexes.lowerBound] = result
        return nil
    }
}
