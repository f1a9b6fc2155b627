internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ConsumerStateMachine {
    /// Sends the ListOffsets and Fetch requests that are due.
    mutating func advance(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant
    ) {
        refreshMetadataIfOverdue(metadata: &metadata, now: now)
        // Keep refreshing, because access to an unauthorized topic may be granted at any time.
        if metadata.rejectedTopic != nil { metadata.requestUpdateWithBackoff() }
        sendListOffsetsRequests(network: &network, metadata: &metadata, now: now)
        guard bufferedBytes < bufferMax else { return }
        fetch(network: &network, metadata: &metadata, now: now)
    }

    /// Refreshes the metadata while a response is overdue, because the broker may be hung.
    private mutating func refreshMetadataIfOverdue(metadata: inout MetadataCache, now: Instant) {
        guard now >= nextOverdueCheck, now >= earliestOverdueTime else { return }
        nextOverdueCheck = now + slowResponseThreshold
        metadata.requestUpdate()
    }

    private var earliestOverdueTime: Instant {
        var first = Instant.distantFuture
        for sent in fetches.values { first = min(first, sent.overdueAt) }
        for sent in listOffsetsRequests.values { first = min(first, sent.overdueAt) }
        return first
    }

    /// Returns the partition's metadata if it has a leader and is not backing off. Requests a metadata refresh if the
    /// partition or its leader is unknown.
    private func fetchableMetadata(
        of cursor: PartitionPosition, network: inout NetworkClient, metadata: inout MetadataCache,
        now: Instant
    ) -> CachedPartitionMetadata? {
        guard metadata.isKnown else { return nil }
        guard let view = metadata.partition(cursor.partition) else {
            // Stop forcing refreshes once a subscribed topic counts as deleted. The periodic refresh finds the topic if
            // it returns.
            if grouplessSubscription == nil || !cursor.isTopicDeleted {
                metadata.requestUpdateWithBackoff()
            }
            return nil
        }
        let topicID = metadata.topics[cursor.partition.topic]?.id
        guard cursor.topicID == .zero || topicID == .zero || topicID == cursor.topicID else {
            // The position belongs to another topic with this name. `checkTopics` decides after the next refresh.
            metadata.requestUpdateWithBackoff()
            return nil
        }
        guard view.leader != .none else {
            metadata.requestUpdate()
            return nil
        }
        guard cursor.isReady(leaderEpoch: view.leaderEpoch, now: now) else { return nil }
        return view
    }

    // MARK: ListOffsets requests

    private mutating func sendListOffsetsRequests(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant
    ) {
        var nodes: [BrokerID] = []
        var byNode: [BrokerID: [Int]] = [:]
        for index in cursors.indices {
            guard case .awaitingOffset(let reset, isInFlight: false) = cursors[index].state else {
                continue
            }
            guard reset != .none else {
                guard now >= cursors[index].notBefore else { continue }
                let missingOffset =
                    cursors[index].missingPositionError
                    ?? .offsetOutOfRange(cursors[index].partition, offset: .none)
                fail(index, missingOffset, now: now)
                continue
            }
            guard
                let view = fetchableMetadata(
                    of: cursors[index], network: &network, metadata: &metadata, now: now),
                listOffsetsRequests[view.leader] == nil
            else { continue }
            if byNode[view.leader] == nil { nodes.append(view.leader) }
            byNode[view.leader, default: []].append(index)
        }
        for node in nodes {
            sendListOffsets(
                byNode[node] ?? [], at: node, network: &network, metadata: metadata, now: now)
        }
    }

    private mutating func sendListOffsets(
        _ indices: [Int], at node: BrokerID, network: inout NetworkClient, metadata: MetadataCache,
        now: Instant
    ) {
        var request = ListOffsetsRequest()
        request.replicaID = -1
        request.isolationLevel = configuration.isolationLevel.rawValue
        request.timeoutMs = Int32(clamping: network.configuration.requestTimeout.inMilliseconds)
        for index in indices {
            guard case .awaitingOffset(let reset, _) = cursors[index].state else { continue }
            let partition = cursors[index].partition
            let view = metadata.partition(partition)
            var entry = ListOffsetsRequest.ListOffsetsPartition()
            entry.partitionIndex = partition.partition
            entry.currentLeaderEpoch = view?.leaderEpoch.rawValue ?? -1
            switch reset {
            case .earliest: entry.timestamp = -2
            case .latest, .none: entry.timestamp = -1
            case .timestamp(let time): entry.timestamp = time.rawValue
            case .byDuration(let length):
                entry.timestamp = max(wallTime.rawValue - length.inMilliseconds, 0)
            }
            if let at = request.topics.firstIndex(where: { $0.name == partition.topic }) {
                request.topics[at].partitions.append(entry)
            } else {
                var topic = ListOffsetsRequest.ListOffsetsTopic()
                topic.name = partition.topic
                topic.partitions = [entry]
                request.topics.append(topic)
            }
            cursors[index].state = .awaitingOffset(reset, isInFlight: true)
            cursors[index].triedEpoch = view?.leaderEpoch ?? .none
        }
        listOffsetsRequests[node] = makeInFlightRequest(indices, now)
        network.submit(
            OutgoingRequest(request), for: .listOffsets(node), to: .node(node),
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    private func makeInFlightRequest(_ indices: [Int], _ now: Instant) -> InFlightRequest {
        InFlightRequest(
            partitions: indices.map { index in
                (partition: cursors[index].partition, generation: cursors[index].generation)
            }, overdueAt: now + configuration.maxWait + slowResponseThreshold)
    }

    // MARK: Fetch requests

    private mutating func fetch(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant
    ) {
        var nodes: [BrokerID] = []
        var byNode: [BrokerID: [Int]] = [:]
        let limit = max(configuration.partitionMaxBytes, 1)
        for index in cursors.indices where cursors[index].isFetchable(below: limit) {
            guard
                let view = fetchableMetadata(
                    of: cursors[index], network: &network, metadata: &metadata, now: now)
            else { continue }
            guard
                let node = selectReadReplica(
                    of: index, leader: view.leader, metadata: &metadata, now: now),
                fetches[node] == nil
            else { continue }
            if byNode[node] == nil { nodes.append(node) }
            byNode[node, default: []].append(index)
        }
        for node in nodes {
            fetch(byNode[node] ?? [], from: node, network: &network, metadata: metadata, now: now)
        }
        // Rotate the partitions for fairness, because the first partitions of a request get most of a full response.
        // Rotate only after all requests are built, because `byNode` holds indices into `cursors`.
        if !nodes.isEmpty, cursors.count > 1 { cursors.append(cursors.removeFirst()) }
    }

    /// Returns the broker to fetch a partition from: the preferred read replica or the leader. Returns nil if the
    /// preferred read replica is missing from the metadata.
    private mutating func selectReadReplica(
        of index: Int, leader: BrokerID, metadata: inout MetadataCache, now: Instant
    ) -> BrokerID? {
        guard let preferred = cursors[index].preferredReplica else { return leader }
        guard now < preferred.until else {
            cursors[index].preferredReplica = nil
            return leader
        }
        guard metadata.nodes.contains(where: { $0.id == preferred.node }) else {
            // The replica has returned since the last metadata refresh. The leader would only redirect to it again.
            cursors[index].preferredReplica = nil
            metadata.requestUpdate()
            backOff(index, now: now)
            return nil
        }
        return preferred.node
    }

    private mutating func fetch(
        _ indices: [Int], from node: BrokerID, network: inout NetworkClient,
        metadata: MetadataCache,
        now: Instant
    ) {
        // From version 12, the leader detects log divergence from the last fetched epoch in the request.
        let comparesEpochs = (network.versions(of: node)?[.fetch]?.upperBound ?? 0) >= 12
        var wanted: [FetchSessionHandler.Entry] = []
        for index in indices {
            let cursor = cursors[index]
            let view = metadata.partition(cursor.partition)
            cursors[index].triedEpoch = view?.leaderEpoch ?? .none
            wanted.append(
                FetchSessionHandler.Entry(
                    partition: cursor.partition,
                    topicID: metadata.topics[cursor.partition.topic]?.id ?? .zero,
                    currentEpoch: view?.leaderEpoch ?? .none, offset: cursor.fetchOffset,
                    // Send the epoch only to the leader. A lagging follower would wrongly report divergence.
                    lastEpoch: comparesEpochs && node == view?.leader ? cursor.fetchEpoch : .none,
                    bytesMax: max(configuration.partitionMaxBytes, 1), assignment: cursor.assignment
                ))
        }
        let plan = sessions[node, default: FetchSessionHandler()].next(wanted)
        fetches[node] = makeInFlightRequest(indices, now)
        // Topic ids replace names in version 13.
        let hasIDs = wanted.allSatisfy { $0.topicID != .zero }
        let highest = hasIDs ? FetchRequest.validVersions.upperBound : 12
        network.submit(
            OutgoingRequest(request(plan), versions: (comparesEpochs ? 12 : 4)...highest),
            for: .fetch(node), to: .node(node),
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    private func request(_ plan: FetchSessionHandler.Request) -> FetchRequest {
        var request = FetchRequest()
        request.maxWaitMs = Int32(clamping: configuration.maxWait.inMilliseconds)
        request.minBytes = Int32(clamping: configuration.minBytes)
        request.maxBytes = Int32(clamping: bufferMax)
        request.isolationLevel = configuration.isolationLevel.rawValue
        request.rackID = configuration.rack
        request.sessionID = plan.sessionID
        request.sessionEpoch = plan.epoch
        for entry in plan.changed {
            var partition = FetchRequest.FetchPartition()
            partition.partition = entry.partition.partition
            partition.currentLeaderEpoch = entry.currentEpoch.rawValue
            partition.fetchOffset = entry.offset.rawValue
            partition.lastFetchedEpoch = entry.lastEpoch.rawValue
            partition.partitionMaxBytes = Int32(clamping: entry.bytesMax)
            let name = entry.partition.topic
            if let at = request.topics.firstIndex(where: { $0.topic == name }) {
                request.topics[at].partitions.append(partition)
                continue
            }
            var topic = FetchRequest.FetchTopic()
            topic.topic = name
            topic.topicID = entry.topicID.uuid
            topic.partitions = [partition]
            request.topics.append(topic)
        }
        request.forgottenTopicsData = FetchSessionHandler.forgottenTopics(plan.forgotten)
        return request
    }

    // MARK: Deadlines

    /// Returns the time at which `advance` must run if no event arrives first.
    mutating func nextDeadline(now: Instant) -> Instant {
        var next = max(earliestOverdueTime, nextOverdueCheck)
        for cursor in cursors where cursor.notBefore > now { next = min(next, cursor.notBefore) }
        return next
    }
}
