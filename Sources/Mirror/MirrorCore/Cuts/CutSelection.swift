internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// Selects the new offsets at which a failover of a mirror would end the logs (decision 0501).
///
/// Partitions that share transactions form a `CutGroup`. Each `CutAttempt` provides candidate offsets, which are based
/// on the source cluster's high watermarks at one time. For each group, this type selects the newest attempt for which
/// the mirror has copied all records up to these high watermarks.
package struct CutSelection {
    /// The reason why the mirror cannot select new failover offsets for a set of partitions (`CutGroup`).
    package enum Obstacle: Equatable {
        /// The destination has not committed this partition's records up to the high watermark that was read from the
        /// source cluster.
        case behind(TopicPartition)
        /// The mirror cannot compute this partition's failover offset from its latest reading of the source cluster's
        /// offsets. For example, the source partition was unreadable. `CutAttempt.Status.invalid` lists the causes.
        case invalid(TopicPartition)
        /// The partition's high watermark in the source cluster is below the failover offset that the mirror has
        /// already stored. The failover offset is the offset at which a failover would truncate the log.
        case belowStoredCut(TopicPartition)
        /// The mirror cannot decide yet whether a failover would keep this producer's transaction. The source cluster's
        /// high watermarks must be read again first.
        case undecided(TopicPartition, ProducerID)
        /// The mirror does not know which transactional producers have written to this partition. A transaction in the
        /// other partitions may therefore include this partition too.
        case unknownProducers(TopicPartition)
        /// The mirror must wait for this topic, because the topic has transactions and is not being copied. The mirror
        /// does not wait for a topic that the operator has paused.
        case notCopied(MirroredTopic)
    }

    /// How long the mirror waits for an unreadable source partition. Any transaction might include that partition.
    /// During the wait, the mirror therefore does not advance the offsets at which a failover would end the logs of
    /// topics with transactions.
    ///
    /// After the wait, the mirror assumes that no new producer has written to the unreadable partition. The partition
    /// then delays only the topics to which its known producers write.
    package static let unreadableGracePeriod = Duration.seconds(5)

    /// The reasons why some partitions get no new failover offsets (the offsets at which a failover would end the
    /// logs). The list has one reason for each affected `CutGroup` of partitions.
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
    /// For each partition, the transactional producers that are known to write to it. A set may be incomplete.
    private var producers: [TopicPartition: Set<ProducerID>] = [:]
    private var partitionWithUnknownProducers: TopicPartition?
    private var found = MirrorCut()
    /// The partitions for which new failover offsets have been found. A failover offset is the offset at which a
    /// failover would end a partition's log.
    ///
    /// Each failover offset is computed from one snapshot of the source cluster's offsets. The dictionary's key is the
    /// index of that snapshot in `history.attempts`.
    ///
    /// `offsetTransactions` lists the transactions in `__consumer_offsets` that the failover would keep.
    private var completed:
        [Int: (
            partitions: Set<TopicPartition>, offsetTransactions: [TopicPartition: [TransactionPart]]
        )] =
            [:]

    /// Computes the newest possible failover offsets, which are the offsets at which a failover splits no transaction.
    /// The computation uses the source cluster's high watermarks that are recorded in `history`.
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

    /// Returns the newly chosen offsets at which a failover would end the logs. The result also has the matching
    /// committed offsets of the source cluster's consumer groups.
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
        // The group coordinators do not report which transactional producer has committed a group offset. Therefore
        // assume that every transactional producer has committed offsets for every topic that has group offsets.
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
            // DescribeProducers has been failing for this partition for longer than the grace period. Stop waiting for
            // a response, and assume that all producers of the partition are already known. However, keep waiting in
            // two cases:
            //
            // - The topic was created in the source cluster after the mirror last computed failover offsets.
            // - The topic has transactions, and the partition's producers were never read.
            let isNew = !state.hasCut && !state.isInFirstCopy
            return isNew
                || state.hasTransactions && progress[partition] == nil
                    && description?.producers == nil
        }
    }

    // MARK: Groups

    /// Computes new failover offsets for the partitions in `group`. These are the offsets at which a failover would end
    /// the logs. Returns nil on success, or the reason why the offsets cannot advance.
    private mutating func advance(_ group: CutGroup) -> Obstacle? {
        let copying = group.topics.filter(\.state.phase.isCopying)
        guard !copying.isEmpty else { return nil }
        // Copying a topic for the first time can take hours. During that time, the other topics must still get newer
        // offsets at which a failover can truncate their logs.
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

    /// Computes the newest offsets at which a failover could end the logs of the topics in `included`. All of these
    /// topics belong to `group`. The computation uses the high watermarks that the mirror has read from the source
    /// cluster and stored in `history.attempts`.
    ///
    /// - Returns: Nil on success, or the reason why no new offsets could be computed.
    private mutating func complete(_ included: [MirroredTopic], of group: CutGroup) -> Obstacle? {
        let members = included.flatMap(group.partitions)
        let last = members.compactMap { history.completions[$0.key]?.number }.max() ?? 0
        let offsetsPartitions = group.producers.isEmpty ? [] : offsetsPartitions(of: group)
        var obstacle: Obstacle?
        // Each entry of `history.attempts` holds the source cluster's high watermarks at one point in time. An entry is
        // usable only if the mirror has copied the partitions up to these high watermarks. `window` holds the indexes
        // of consecutive usable entries that cover the same partitions. The failover offsets are computed from the
        // oldest of these entries, with the help of the newer entries.
        var window: (indexes: Range<Int>, partitions: [TopicPartition])?
        var startCount = 0
        for (index, attempt) in history.attempts.enumerated().reversed() {
            guard attempt.number > last, startCount < CutHistory.startsMax else { break }
            // `attempt` holds the source cluster's high watermarks at one point in time. Ignore the partitions that
            // were created after that time, because they had no records yet.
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
                // No failover offsets can be computed from these high watermarks. If they are the newest usable high
                // watermarks, report this failure. It replaces the reason why any newer high watermarks were unusable,
                // such as records that the mirror has not copied yet.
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

    /// Returns a warning if the mirror could not find out which transactional producers have written to a source
    /// partition. The failover offsets may then split a transaction. Returns nil if there is no such partition.
    ///
    /// - Parameter indexes: The indexes of the entries in `history.attempts` from which the failover offsets were
    ///   computed.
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
        // The metadata stores the offset at which a failover would end each log. Reject `attempt` if it began with a
        // high watermark below that offset, because the destination's leaders no longer track older transactions.
        return members.first { attempt.readings[0].highWatermarks[$0.name] ?? .none < $0.storedEnd }
            .map { .belowStoredCut($0.name) }
    }

    /// Computes the offsets at which a failover would end the logs of `partitions`, and adds these offsets to the
    /// result. The computation uses the source cluster's high watermarks that are stored in
    /// `history.attempts[indexes]`.
    ///
    /// - Returns: Nil on success. Otherwise, the reason why the offsets cannot be computed from these high watermarks.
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
        // Keep only the transactions that overlap the period in which the high watermarks were read. A transaction that
        // ended before that period, or that begins after it, cannot affect the failover offsets.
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
