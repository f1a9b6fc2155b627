internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The search for the newest attempt that each `CutGroup` can complete (decision 0501).
package struct CutSelection {
    /// The reason why a group has not completed an attempt.
    package enum Obstacle: Equatable {
        /// The destination has not committed this partition up to the attempt's last high watermark yet.
        case behind(TopicPartition)
        /// The newest attempt is invalid for this partition. See `CutAttempt.Status.invalid`.
        case invalid(TopicPartition)
        /// The source's high watermark of this partition is below the stored cut.
        case belowStoredCut(TopicPartition)
        /// The high watermarks must be read again to decide whether the cut includes this producer's transaction.
        case undecided(TopicPartition, ProducerID)
        /// A transaction may have written to this partition, whose producers are unknown.
        case unknownProducers(TopicPartition)
        /// A topic with transactions is not being copied, and the operator has not paused that topic.
        case notCopied(MirroredTopic)
    }

    /// The time for which an unreadable partition delays all groups with transactions. After that time, the partition
    /// delays only the groups of its known producers.
    package static let unreadableGracePeriod = Duration.seconds(5)

    /// The obstacles of the groups that have completed no attempt in this search.
    package private(set) var obstacles: [Obstacle] = []
    /// True if a copy has not reached the newest attempt yet, but is not lagging and is likely to reach it soon.
    package private(set) var isCatchingUp = false
    /// The partitions whose producers the coordinator must read in the source, in ascending order.
    package private(set) var partitionsToDescribe: [TopicPartition] = []
    private let history: CutHistory
    private let topics: [MirroredTopic]
    private let progress: [TopicPartition: CopyProgress]
    /// The transactional producers of each partition, as far as they are known.
    private var producers: [TopicPartition: Set<ProducerID>] = [:]
    private var partitionWithUnknownProducers: TopicPartition?
    private var found = MirrorCut()
    /// The results of the completed attempts, by the attempt's index. A result has the partitions that have completed
    /// the attempt, and the transactions in `__consumer_offsets` that their cuts include.
    private var completed:
        [Int: (partitions: Set<TopicPartition>, offsetRuns: [TopicPartition: [TransactionRun]])] =
            [:]

    /// Runs the search.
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

    /// Returns the cuts of the groups that have completed an attempt, with their group offsets.
    package func makeCut() -> MirrorCut {
        var cut = found
        for (index, (partitions, runs)) in completed {
            var offsets: [GroupPartition: GroupOffset] = [:]
            switch history.attempts[index].groupOffsets {
            case .snapshots(let snapshots, let isComplete):
                for (partition, snapshot) in snapshots.sorted(by: { $0.key < $1.key }) {
                    offsets.merge(snapshot.offsets(including: runs[partition] ?? [])) { $1 }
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

    /// Collects the producers of all partitions, and returns the topics that each producer connects.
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
        // The group coordinators do not reveal which producer has committed an offset, so any producer may have
        // consumed any topic that has group offsets.
        if case .fetched(let offsets) = newest.groupOffsets {
            let inputs = Set(offsets.keys.map(\.partition.topic))
            connected = connected.mapValues { $0.union(inputs) }
        }
        return connected
    }

    /// Finds the partitions in which an unknown producer may have written records that have not been copied yet.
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
            // The search relies on the partition's last known producers, unless the topic is new or none are known.
            let isNew = !state.hasCut && !state.isInFirstCopy
            return isNew
                || state.hasTransactions && progress[partition] == nil
                    && description?.producers == nil
        }
    }

    // MARK: Groups

    /// Completes the newest possible attempt for a group. Returns the obstacle if the group completes no attempt.
    private mutating func advance(_ group: CutGroup) -> Obstacle? {
        let copying = group.topics.filter(\.state.phase.isCopying)
        guard !copying.isEmpty else { return nil }
        // The first copy of a topic can take hours, so it must not stop the cuts that other topics already have.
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

    /// Completes the newest possible attempt for some topics of a group, or returns the newest attempt's obstacle.
    private mutating func complete(_ included: [MirroredTopic], of group: CutGroup) -> Obstacle? {
        let members = included.flatMap(group.partitions)
        let last = members.compactMap { history.completions[$0.key]?.number }.max() ?? 0
        let offsetsPartitions = group.producers.isEmpty ? [] : offsetsPartitions(of: group)
        var obstacle: Obstacle?
        // The consecutive attempts that the copies have reached. A cut also uses the later attempts' high watermarks.
        var window: (indexes: Range<Int>, partitions: [TopicPartition])?
        var startCount = 0
        for (index, attempt) in history.attempts.enumerated().reversed() {
            guard attempt.number > last, startCount < CutHistory.startsMax else { break }
            // A partition that the source has created after the attempt was empty during that attempt.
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
                // Report the newest attempt that the copies have reached, instead of a later attempt that is pending.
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

    /// Returns the reason why the cut that a group with transactions has computed from these attempts may include a
    /// part of a transaction, or nil if the producers of all partitions were known.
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

    /// Returns the partitions of `__consumer_offsets` to which a group's producers have written.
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
        // A cut cannot start below the stored cut, because the leaders forget the transactions that end there.
        return members.first { attempt.sweeps[0].highWatermarks[$0.name] ?? .none < $0.storedEnd }
            .map { .belowStoredCut($0.name) }
    }

    /// Computes the cut that starts at the first of these attempts, and adds it to the result. Returns the obstacle if
    /// the attempts' high watermarks do not determine the cut.
    private mutating func addCut(
        of partitions: [TopicPartition], attempts indexes: Range<Int>, producers: Set<ProducerID>
    ) -> Obstacle? {
        let attempt = history.attempts[indexes.lowerBound]
        var sweeps = SweepHistory()
        for (index, sweep) in history.attempts[indexes].flatMap(\.sweeps).enumerated() {
            if index > 0 { sweeps.record(settled: sweep.settled) }
            for partition in partitions
            where !sweeps.record(sweep.highWatermarks[partition], of: partition, copiedEnd: nil) {
                return .invalid(partition)
            }
        }
        // A transaction does not affect the cut if it ended before the attempt or begins after the last high watermark.
        let logs = partitions.map { partition in
            let start =
                attempt.snapshots[partition]?.position
                ?? attempt.sweeps[0].highWatermarks[partition] ?? .zero
            let end = sweeps.lastHighWatermark(of: partition) ?? .zero
            let runs = (progress[partition]?.runs ?? []).filter {
                producers.contains($0.producerID) && $0.markerOffset ?? start >= start
                    && $0.offsets.lowerBound < end
            }
            return (partition: partition, runs: runs)
        }
        let cut: ConsistentCut
        do { cut = try sweeps.cut(through: logs) } catch {
            return .undecided(error.partition, error.producerID)
        }
        var result = completed.removeValue(forKey: indexes.lowerBound) ?? ([], [:])
        for (index, (partition, runs)) in logs.enumerated() {
            let included = cut.includedRuns(of: index)
            guard let logStart = attempt.logStarts[partition] else {
                result.offsetRuns[partition, default: []] += included
                continue
            }
            result.partitions.insert(partition)
            found.add(
                partition, offsets: (logStart, cut.ends[index]), runs: runs, included: included)
            if attempt.number == history.attempts.last?.number {
                found.dataEnds[partition] = progress[partition]?.dataEnd
            }
        }
        completed[indexes.lowerBound] = result
        return nil
    }
}
