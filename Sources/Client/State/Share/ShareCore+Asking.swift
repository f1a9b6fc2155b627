internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareCore {
    /// Refreshes the metadata while a response is overdue, because the broker may be hung.
    mutating func suspect(_ metadata: inout MetadataCache, now: Instant) {
        guard now >= nextLook else { return }
        guard leaders.contains(where: { $0.flight.map { now >= $0.suspicion } ?? false }) else {
            return
        }
        nextLook = now + patience
        metadata.requestUpdate()
    }

    /// Sends the next request, if any, to each leader that has none in flight.
    mutating func advanceLeaders(
        _ network: inout Network, _ metadata: inout MetadataCache, now: Instant
    ) {
        var wanted: [BrokerID: [Int]] = [:]
        // Fetch only during a poll, because the acquisition lock starts when the records are fetched.
        if phase == .member, isPolling, ready.isEmpty {
            for index in assigned.indices {
                guard let leader = target(of: index, &metadata, now: now) else { continue }
                if wanted[leader] == nil, !leaders.contains(where: { $0.node == leader }) {
                    leaders.append(Leader(node: leader))
                }
                wanted[leader, default: []].append(index)
            }
        }
        for index in leaders.indices where leaders[index].flight == nil {
            guard now >= leaders[index].notBefore else { continue }
            let partitions = wanted[leaders[index].node] ?? []
            advance(index, partitions, &network, metadata, now: now)
        }
    }

    /// Returns the partition's leader, or nil if it is unknown or the partition is backing off.
    private mutating func target(
        of index: Int, _ metadata: inout MetadataCache, now: Instant
    ) -> BrokerID? {
        let item = assigned[index]
        guard let view = metadata.partition(item.partition), view.leader != .none else {
            metadata.requestUpdate()
            return nil
        }
        guard metadata.topics[item.partition.topic]?.id == item.topicID else {
            // The topic was recreated. Either the metadata is stale, or the coordinator will update the assignment.
            if now >= nextLook {
                nextLook = now + patience
                metadata.requestUpdate()
            }
            return nil
        }
        guard now >= item.notBefore || view.leaderEpoch > item.triedEpoch else { return nil }
        return view.leader
    }

    private mutating func advance(
        _ index: Int, _ wanted: [Int], _ network: inout Network, _ metadata: MetadataCache,
        now: Instant
    ) {
        let given = takeOutbox(for: index)
        let isOpen = leaders[index].session.isOpen
        if phase == .closing {
            if isOpen { acknowledge(given, at: index, .close, &network, now: now) }
            return
        }
        let partitions = Set(wanted.map { assigned[$0].partition })
        let fits = given.allSatisfy {
            !$0.hasRenewals && partitions.contains($0.lender.partition)
        }
        if !wanted.isEmpty, fits {
            fetch(wanted, given, at: index, &network, metadata, now: now)
        } else if !given.isEmpty {
            acknowledge(given, at: index, .acknowledge, &network, now: now)
        } else if isOpen, isUseless(leaders[index].node, metadata) {
            acknowledge([], at: index, .close, &network, now: now)
        }
    }

    /// Removes and returns the acknowledgements queued for this leader. Fails those that belong to a lost session.
    private mutating func takeOutbox(for index: Int) -> [OutgoingAcknowledgements] {
        let leader = leaders[index]
        let mine = outbox.filter { $0.lender.node == leader.node }
        guard !mine.isEmpty else { return [] }
        outbox.removeAll { $0.lender.node == leader.node }
        var given: [OutgoingAcknowledgements] = []
        for item in mine {
            if leader.session.isOpen, item.lender.session == leader.sessionCount {
                given.append(item)
            } else {
                settle(item, .refused(.invalidShareSessionEpoch, message: nil))
            }
        }
        return given
    }

    /// Returns true if the node leads no assigned partition and the consumer holds no records acquired from it.
    private func isUseless(_ node: BrokerID, _ metadata: MetadataCache) -> Bool {
        let leads = assigned.contains { metadata.partition($0.partition)?.leader == node }
        return !leads && !(ready + holdings).contains { $0.lender.node == node }
    }

    // MARK: Requests

    private mutating func fetch(
        _ wanted: [Int], _ given: [OutgoingAcknowledgements], at index: Int,
        _ network: inout Network, _ metadata: MetadataCache, now: Instant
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
        request.topics = Self.topics(plan.added, given)
        request.forgottenTopicsData = Self.forgotten(plan.forgotten)
        let lowest: Int16 = configuration.acquireMode == .recordLimit ? 2 : 1
        send(
            OutgoingRequest(request, versions: lowest...2), .fetch, given, at: index, &network,
            now: now)
    }

    private mutating func acknowledge(
        _ given: [OutgoingAcknowledgements], at index: Int, _ kind: Flight.Kind,
        _ network: inout Network, now: Instant
    ) {
        let hasRenewals = given.contains(where: \.hasRenewals)
        var request = ShareAcknowledgeRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.shareSessionEpoch =
            kind == .close ? ShareSession.lastEpoch : leaders[index].session.epoch
        request.isRenewAck = hasRenewals
        request.topics = Self.topics(given)
        send(
            OutgoingRequest(request, versions: (hasRenewals ? 2 : 1)...2), kind, given, at: index,
            &network, now: now)
    }

    private mutating func send(
        _ request: OutgoingRequest, _ kind: Flight.Kind, _ given: [OutgoingAcknowledgements],
        at index: Int, _ network: inout Network, now: Instant
    ) {
        let wait = kind == .fetch ? configuration.maxWait : .zero
        leaders[index].flight = Flight(
            kind: kind, acknowledgements: given, suspicion: now + wait + patience)
        let node = leaders[index].node
        network.submit(
            request, for: .share(node), to: .node(node),
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    // MARK: Request contents

    private typealias Runs = [OutgoingAcknowledgements.Run]

    /// Groups acknowledgements by partition, sorted in the order in which requests list the partitions.
    private static func runs(
        _ given: [OutgoingAcknowledgements]
    ) -> [(partition: TopicIDPartition, runs: Runs)] {
        var items: [TopicIDPartition: [HeldOffsets]] = [:]
        for item in given {
            let lender = item.lender
            let partition = TopicIDPartition(
                topic: lender.topicID, partition: lender.partition.partition)
            items[partition, default: []] += item.items
        }
        return items.sorted { $0.key < $1.key }.map {
            ($0.key, OutgoingAcknowledgements.runs($0.value))
        }
    }

    private static func topics(
        _ added: [TopicIDPartition], _ given: [OutgoingAcknowledgements]
    ) -> [ShareFetchRequest.FetchTopic] {
        var entries: [TopicIDPartition: Runs] = [:]
        for partition in added { entries[partition] = [] }
        for entry in runs(given) { entries[entry.partition] = entry.runs }
        var topics: [ShareFetchRequest.FetchTopic] = []
        for (key, runs) in entries.sorted(by: { $0.key < $1.key }) {
            var partition = ShareFetchRequest.FetchPartition()
            partition.partitionIndex = key.partition
            partition.acknowledgementBatches = runs.map { run in
                var batch = ShareFetchRequest.AcknowledgementBatch()
                batch.firstOffset = run.first.rawValue
                batch.lastOffset = run.last.rawValue
                batch.acknowledgeTypes = [run.type]
                return batch
            }
            if topics.last?.topicID != key.topic.uuid {
                var topic = ShareFetchRequest.FetchTopic()
                topic.topicID = key.topic.uuid
                topics.append(topic)
            }
            topics[topics.count - 1].partitions.append(partition)
        }
        return topics
    }

    private static func topics(
        _ given: [OutgoingAcknowledgements]
    ) -> [ShareAcknowledgeRequest.AcknowledgeTopic] {
        var topics: [ShareAcknowledgeRequest.AcknowledgeTopic] = []
        for (key, runs) in runs(given) {
            var partition = ShareAcknowledgeRequest.AcknowledgePartition()
            partition.partitionIndex = key.partition
            partition.acknowledgementBatches = runs.map { run in
                var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
                batch.firstOffset = run.first.rawValue
                batch.lastOffset = run.last.rawValue
                batch.acknowledgeTypes = [run.type]
                return batch
            }
            if topics.last?.topicID != key.topic.uuid {
                var topic = ShareAcknowledgeRequest.AcknowledgeTopic()
                topic.topicID = key.topic.uuid
                topics.append(topic)
            }
            topics[topics.count - 1].partitions.append(partition)
        }
        return topics
    }

    private static func forgotten(
        _ partitions: [TopicIDPartition]
    ) -> [ShareFetchRequest.ForgottenTopic] {
        var topics: [ShareFetchRequest.ForgottenTopic] = []
        for key in partitions {
            if topics.last?.topicID != key.topic.uuid {
                var topic = ShareFetchRequest.ForgottenTopic()
                topic.topicID = key.topic.uuid
                topics.append(topic)
            }
            topics[topics.count - 1].partitions.append(key.partition)
        }
        return topics
    }
}
