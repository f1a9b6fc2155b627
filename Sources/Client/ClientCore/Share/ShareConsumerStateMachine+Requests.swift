internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareConsumerStateMachine {
    /// Refreshes the metadata while a response is overdue, because the broker may be hung.
    mutating func refreshMetadataIfOverdue(_ metadata: inout MetadataCache, now: Instant) {
        guard now >= nextMetadataRefresh else { return }
        guard leaders.contains(where: { $0.inFlightRequest.map { now >= $0.overdueAt } ?? false })
        else {
            return
        }
        nextMetadataRefresh = now + slowResponseThreshold
        metadata.requestUpdate()
    }

    /// Sends the next request, if any, to each leader that has none in flight.
    mutating func advanceLeaders(
        _ network: inout NetworkClient, _ metadata: inout MetadataCache, now: Instant
    ) {
        var wanted: [BrokerID: [Int]] = [:]
        // Fetch only during a poll, because the acquisition lock starts when the records are fetched.
        if phase == .member, isPolling, ready.isEmpty {
            for index in assigned.indices {
                guard let leader = fetchableLeader(of: index, &metadata, now: now) else { continue }
                if wanted[leader] == nil, !leaders.contains(where: { $0.node == leader }) {
                    leaders.append(LeaderState(node: leader))
                }
                wanted[leader, default: []].append(index)
            }
        }
        for index in leaders.indices where leaders[index].inFlightRequest == nil {
            guard now >= leaders[index].notBefore else { continue }
            let partitions = wanted[leaders[index].node] ?? []
            advance(index, partitions, &network, metadata, now: now)
        }
    }

    /// Returns the partition's leader, or nil if it is unknown or the partition is backing off.
    private mutating func fetchableLeader(
        of index: Int, _ metadata: inout MetadataCache, now: Instant
    ) -> BrokerID? {
        let item = assigned[index]
        guard let view = metadata.partition(item.partition), view.leader != .none else {
            metadata.requestUpdate()
            return nil
        }
        guard metadata.topics[item.partition.topic]?.id == item.topicID else {
            // The topic was recreated. Either the metadata is stale, or the coordinator will update the assignment.
            if now >= nextMetadataRefresh {
                nextMetadataRefresh = now + slowResponseThreshold
                metadata.requestUpdate()
            }
            return nil
        }
        guard now >= item.notBefore || view.leaderEpoch > item.triedEpoch else { return nil }
        return view.leader
    }

    private mutating func advance(
        _ index: Int, _ wanted: [Int], _ network: inout NetworkClient, _ metadata: MetadataCache,
        now: Instant
    ) {
        let acknowledgements = takeOutbox(for: index)
        let isOpen = leaders[index].session.isOpen
        if phase == .closing {
            if isOpen { acknowledge(acknowledgements, at: index, .close, &network, now: now) }
            return
        }
        let partitions = Set(wanted.map { assigned[$0].partition })
        let fits = acknowledgements.allSatisfy {
            !$0.hasRenewals && partitions.contains($0.source.partition)
        }
        if !wanted.isEmpty, fits {
            fetch(wanted, acknowledgements, at: index, &network, metadata, now: now)
        } else if !acknowledgements.isEmpty {
            acknowledge(acknowledgements, at: index, .acknowledge, &network, now: now)
        } else if isOpen, isSessionUnused(leaders[index].node, metadata) {
            acknowledge([], at: index, .close, &network, now: now)
        }
    }

    /// Removes and returns the acknowledgements queued for this leader. Fails those that belong to a lost session.
    private mutating func takeOutbox(for index: Int) -> [OutgoingAcknowledgements] {
        let leader = leaders[index]
        let mine = outbox.filter { $0.source.node == leader.node }
        guard !mine.isEmpty else { return [] }
        outbox.removeAll { $0.source.node == leader.node }
        var acknowledgements: [OutgoingAcknowledgements] = []
        for item in mine {
            if leader.session.isOpen, item.source.session == leader.sessionCount {
                acknowledgements.append(item)
            } else {
                completeAcknowledgements(item, .rejected(.invalidShareSessionEpoch, message: nil))
            }
        }
        return acknowledgements
    }

    /// Returns true if the node leads no assigned partition and the consumer holds no records acquired from it.
    private func isSessionUnused(_ node: BrokerID, _ metadata: MetadataCache) -> Bool {
        let leads = assigned.contains { metadata.partition($0.partition)?.leader == node }
        return !leads && !(ready + delivered).contains { $0.source.node == node }
    }

    // MARK: Requests

    private mutating func fetch(
        _ wanted: [Int], _ acknowledgements: [OutgoingAcknowledgements], at index: Int,
        _ network: inout NetworkClient, _ metadata: MetadataCache, now: Instant
    ) {
        for item in wanted {
            let view = metadata.partition(assigned[item].partition)
            assigned[item].triedEpoch = view?.leaderEpoch ?? .none
        }
        if !leaders[index].session.isOpen { leaders[index].sessionCount += 1 }
        let plan = leaders[index].session.next(
            wanted.map {
                TopicIDPartition(
                    topic: assigned[$0].topicID, partition: assigned[$0].partition.partition)
            })
        var request = ShareFetchRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.shareSessionEpoch = plan.epoch
        request.maxWaitMs = Int32(clamping: configuration.maxWait.inMilliseconds)
        request.minBytes = Int32(clamping: configuration.minBytes)
        request.maxBytes = Int32(clamping: configuration.maxBytes)
        request.maxRecords = Int32(clamping: configuration.maxPollRecords)
        request.batchSize = Int32(clamping: configuration.maxPollRecords)
        request.shareAcquireMode = configuration.acquireMode.rawValue
        request.topics = Self.topics(plan.added, acknowledgements)
        request.forgottenTopicsData = Self.forgottenTopics(plan.forgotten)
        let lowest: Int16 = configuration.acquireMode == .recordLimit ? 2 : 1
        send(
            OutgoingRequest(request, versions: lowest...2), .fetch, acknowledgements, at: index,
            &network,
            now: now)
    }

    private mutating func acknowledge(
        _ acknowledgements: [OutgoingAcknowledgements], at index: Int, _ kind: InFlightRequest.Kind,
        _ network: inout NetworkClient, now: Instant
    ) {
        let hasRenewals = acknowledgements.contains(where: \.hasRenewals)
        var request = ShareAcknowledgeRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.shareSessionEpoch =
            kind == .close ? ShareSessionHandler.lastEpoch : leaders[index].session.epoch
        request.isRenewAck = hasRenewals
        request.topics = Self.topics(acknowledgements)
        send(
            OutgoingRequest(request, versions: (hasRenewals ? 2 : 1)...2), kind, acknowledgements,
            at: index,
            &network, now: now)
    }

    private mutating func send(
        _ request: OutgoingRequest, _ kind: InFlightRequest.Kind,
        _ acknowledgements: [OutgoingAcknowledgements],
        at index: Int, _ network: inout NetworkClient, now: Instant
    ) {
        let wait = kind == .fetch ? configuration.maxWait : .zero
        leaders[index].inFlightRequest = InFlightRequest(
            kind: kind, acknowledgements: acknowledgements,
            overdueAt: now + wait + slowResponseThreshold)
        let node = leaders[index].node
        network.submit(
            request, for: .share(node), to: .node(node),
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    // MARK: Request contents

    private typealias Runs = [OutgoingAcknowledgements.AcknowledgementBatch]

    /// Groups acknowledgements by partition, sorted in the order in which requests list the partitions.
    private static func groupByPartition(
        _ acknowledgements: [OutgoingAcknowledgements]
    ) -> [(partition: TopicIDPartition, batches: Runs)] {
        var items: [TopicIDPartition: [AcquiredOffsets]] = [:]
        for item in acknowledgements {
            let source = item.source
            let partition = TopicIDPartition(
                topic: source.topicID, partition: source.partition.partition)
            items[partition, default: []] += item.items
        }
        return items.sorted { $0.key < $1.key }.map {
            ($0.key, OutgoingAcknowledgements.mergeIntoBatches($0.value))
        }
    }

    private static func topics(
        _ added: [TopicIDPartition], _ acknowledgements: [OutgoingAcknowledgements]
    ) -> [ShareFetchRequest.FetchTopic] {
        var entries: [TopicIDPartition: Runs] = [:]
        for partition in added { entries[partition] = [] }
        for entry in groupByPartition(acknowledgements) {
            entries[entry.partition] = entry.batches
        }
        var topics: [ShareFetchRequest.FetchTopic] = []
        for (key, batches) in entries.sorted(by: { $0.key < $1.key }) {
            var partition = ShareFetchRequest.FetchPartition()
            partition.partitionIndex = key.partition
            partition.acknowledgementBatches = batches.map { run in
                ShareFetchRequest.AcknowledgementBatch(
                    firstOffset: run.first.rawValue, lastOffset: run.last.rawValue,
                    acknowledgeTypes: [run.type])
            }
            if topics.last?.topicID != key.topic.uuid {
                topics.append(ShareFetchRequest.FetchTopic(topicID: key.topic.uuid))
            }
            topics[topics.count - 1].partitions.append(partition)
        }
        return topics
    }

    private static func topics(
        _ acknowledgements: [OutgoingAcknowledgements]
    ) -> [ShareAcknowledgeRequest.AcknowledgeTopic] {
        var topics: [ShareAcknowledgeRequest.AcknowledgeTopic] = []
        for (key, batches) in groupByPartition(acknowledgements) {
            var partition = ShareAcknowledgeRequest.AcknowledgePartition()
            partition.partitionIndex = key.partition
            partition.acknowledgementBatches = batches.map { run in
                ShareAcknowledgeRequest.AcknowledgementBatch(
                    firstOffset: run.first.rawValue, lastOffset: run.last.rawValue,
                    acknowledgeTypes: [run.type])
            }
            if topics.last?.topicID != key.topic.uuid {
                topics.append(ShareAcknowledgeRequest.AcknowledgeTopic(topicID: key.topic.uuid))
            }
            topics[topics.count - 1].partitions.append(partition)
        }
        return topics
    }

    private static func forgottenTopics(
        _ partitions: [TopicIDPartition]
    ) -> [ShareFetchRequest.ForgottenTopic] {
        var topics: [ShareFetchRequest.ForgottenTopic] = []
        for key in partitions {
            if topics.last?.topicID != key.topic.uuid {
                topics.append(ShareFetchRequest.ForgottenTopic(topicID: key.topic.uuid))
            }
            topics[topics.count - 1].partitions.append(key.partition)
        }
        return topics
    }
}
