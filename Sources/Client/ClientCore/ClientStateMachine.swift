public import Bytes
public import Model
internal import Wire
internal import WireMessages

/// The sans-I/O state machine of a client. It combines connections, metadata, one-off calls, and an optional producer,
/// consumer or share consumer.
///
/// The driver passes network events and application operations to its methods. After one or more of them, the driver
/// calls `advance` to run all components, `takeEffects` to get the I/O to perform, and `nextDeadline` to set a timer.
/// The state machine reads no clock and uses a seeded random generator, so the same sequence of events always produces
/// the same effects.
public struct ClientStateMachine {
    let configuration: ClientConfiguration
    var network: NetworkClient
    var metadata: MetadataCache
    /// The server to avoid for the next Metadata request. The client sets this value when it sends a Metadata request,
    /// and clears the value when an up-to-date response arrives.
    ///
    /// The value thus stays set after a failed request or an outdated response. Both can mean that the server is
    /// isolated from the cluster:
    ///
    /// - An isolated leader closes its connections on purpose, to make clients move to other brokers
    ///   (docs/design/replication.md).
    /// - An isolated follower keeps returning outdated metadata. The client normally chooses the least loaded server,
    ///   so it could otherwise choose that idle follower for every request.
    private var avoidedMetadataServer: ServerAddress?
    var calls: PendingCallTable
    var producer: ProducerStateMachine?
    var transactions: TransactionManager?
    var consumer: ConsumerStateMachine?
    var group: MembershipStateMachine?
    var share: ShareConsumerStateMachine?
    /// True if the client has a producer, a consumer or a share consumer.
    private let hasProducerOrConsumer: Bool
    private var random: PRNG
    var effects: [ClientEffect] = []
    var callCount: UInt64 = 0
    var hadPollResult = false
    var isClosed = false
    /// The wall-clock time of the current loop iteration, used to resolve time-based start positions.
    public var wallTime = Timestamp(0)

    /// Creates the state machine. `seed` determines the backoff jitter and the partitions of records without a key.
    public init(
        _ configuration: ClientConfiguration, producer: ProducerConfiguration? = nil,
        consumer: ConsumerConfiguration? = nil, share: ShareConfiguration? = nil, seed: UInt64
    ) {
        var random = PRNG(seed: seed)
        self.configuration = configuration
        network = NetworkClient(configuration, random: PRNG(seed: random.next()))
        metadata = MetadataCache(configuration)
        calls = PendingCallTable(configuration)
        self.producer = producer.map {
            ProducerStateMachine($0, client: configuration, random: PRNG(seed: random.next()))
        }
        transactions = producer.flatMap {
            TransactionManager($0, client: configuration, random: &random)
        }
        self.consumer = consumer.map {
            ConsumerStateMachine($0, client: configuration, random: PRNG(seed: random.next()))
        }
        if let consumer, let group = consumer.group {
            self.group = MembershipStateMachine(
                group, consumer: consumer, client: configuration,
                random: PRNG(seed: random.next()))
        }
        self.share = share.map {
            ShareConsumerStateMachine($0, client: configuration, random: PRNG(seed: random.next()))
        }
        metadata.allowsAutoTopicCreation =
            producer != nil || consumer?.allowsAutoTopicCreation == true
            || share?.allowsAutoTopicCreation == true
        hasProducerOrConsumer = producer != nil || consumer != nil || share != nil
        self.random = random
    }

    /// Removes and returns the pending effects, in the order in which the driver must perform them.
    public mutating func takeEffects() -> [ClientEffect] {
        // The array's storage moves to the caller. Keeping the capacity would require a second allocation of that size.
        defer { effects = [] }
        return effects
    }
}

// MARK: - Network and timer events

extension ClientStateMachine {
    /// Handles an established connection.
    public mutating func connected(_ id: ConnectionID, now: Instant) {
        network.connected(id, now: now)
    }

    /// Handles received frames, which are in order and have no length prefix.
    public mutating func received(_ frames: [SharedBytes], on id: ConnectionID, now: Instant) {
        for frame in frames { network.received(frame, on: id, now: now) }
    }

    /// Handles a closed connection or a failed connection attempt.
    public mutating func closed(_ id: ConnectionID, because reason: String, now: Instant) {
        network.closed(id, because: reason, now: now)
    }

    /// Handles the token for a `requestSASLToken` effect. `isLast` is true if the mechanism has no further token.
    public mutating func saslTokenProduced(
        _ token: SharedBytes, isLast: Bool, on id: ConnectionID, now: Instant
    ) {
        network.sendExternalToken(token, isLast: isLast, on: id, now: now)
    }

    /// Handles the failure of a `requestSASLToken` effect. After a retriable failure the client reconnects.
    public mutating func saslTokenFailed(
        _ cause: String, isRetriable: Bool, on id: ConnectionID, now: Instant
    ) {
        network.externalTokenFailed(cause, isRetriable: isRetriable, on: id, now: now)
    }

    /// Runs all components until none can make further progress at `now`.
    public mutating func advance(to now: Instant) {
        guard !isClosed else { return }
        network.wallTime = wallTime
        network.advance(to: now)
        // The result of one component can trigger a request from another, so loop until no events remain. The loop
        // terminates because each iteration needs an event, and only completed requests produce events.
        repeat {
            handleEvents(now: now)
            calls.advance(
                network: &network, metadata: &metadata, now: now, effects: &effects)
            producer?.drain(
                network: &network, metadata: &metadata, now: now, effects: &effects)
            advanceTransactions(now: now)
            advanceGroup(now: now)
            consumer?.wallTime = wallTime
            consumer?.advance(network: &network, metadata: &metadata, now: now)
            withShare { share, network, metadata in
                share.advance(network: &network, metadata: &metadata, now: now)
            }
            refreshMetadata(now: now)
        } while !network.events.isEmpty
        if !network.effects.isEmpty {
            effects += network.effects
            network.effects.removeAll(keepingCapacity: true)
        }
        if consumer?.events.isEmpty == false {
            effects += consumer?.events.map(ClientEffect.report) ?? []
            consumer?.events = []
        }
        notifyIfRecordsReady()
    }

    private mutating func notifyIfRecordsReady() {
        let hasPollResult = consumer?.hasPollResult == true || share?.hasPollResult == true
        if hasPollResult, !hadPollResult { effects.append(.recordsReady) }
        hadPollResult = hasPollResult
    }

    /// Returns the time at which `advance` must run if no event arrives first. This method and those it calls are
    /// `mutating` only to keep Swift from copying each component for the call.
    public mutating func nextDeadline(now: Instant) -> Instant {
        guard !isClosed else { return .distantFuture }
        var next = min(network.nextDeadline(), calls.nextDeadline(network: network, now: now))
        next = min(next, producer?.nextDeadline(now: now) ?? .distantFuture)
        next = min(next, transactions?.nextDeadline(network, now: now) ?? .distantFuture)
        next = min(next, consumer?.nextDeadline(now: now) ?? .distantFuture)
        next = min(next, group?.nextDeadline(network, now: now) ?? .distantFuture)
        next = min(next, share?.nextDeadline(network, now: now) ?? .distantFuture)
        if needsMetadata {
            let wake = metadata.nextRefresh > now ? metadata.nextRefresh : network.nextAttempt
            if wake > now { next = min(next, wake) }
        }
        return next
    }

    // MARK: Metadata

    private var needsMetadata: Bool {
        hasProducerOrConsumer || (callCount > 0 && !configuration.isDirect)
    }

    private mutating func refreshMetadata(now: Instant) {
        guard metadata.isRefreshDue(now: now), needsMetadata else { return }
        guard let peer = network.leastLoadedPeer(now: now, besides: avoidedMetadataServer) else {
            return
        }
        requestMetadata(from: peer, now: now)
    }

    /// Sends the pending Metadata request, if any, right after the client has reconnected to a broker because of a
    /// timeout.
    ///
    /// The Metadata request must be the first request on the new connection, because a broker responds to requests in
    /// order. Behind Produce requests that keep timing out, the Metadata request would time out too. If that happened
    /// on all connections, the client would never discover a new leader.
    private mutating func refreshMetadataAfterTimeout(of peer: Peer, now: Instant) {
        guard case .node = peer, metadata.isAwaitingRefresh, needsMetadata else { return }
        requestMetadata(from: peer, now: now)
    }

    private mutating func requestMetadata(from peer: Peer, now: Instant) {
        avoidedMetadataServer = network.address(of: peer)
        network.submit(
            metadata.makeRequest(now: now), for: .metadata, to: peer,
            deadline: now + configuration.requestTimeout, now: now)
    }

    private mutating func handleMetadataResponse(version: Int16, body: SharedBytes, now: Instant) {
        let server = avoidedMetadataServer
        avoidedMetadataServer = nil
        var reader = ByteReader(body)
        do {
            switch configuration.endpointType {
            case .brokers:
                let response = try MetadataResponse(from: &reader, version: version)
                guard metadata.received(response, now: now, random: &random) else {
                    network.rebootstrap(now: now)
                    return
                }
                if metadata.hasNewerLeaderEpoch(than: response) { avoidedMetadataServer = server }
            case .controllers:
                let response = try DescribeClusterResponse(from: &reader, version: version)
                metadata.received(response, now: now, random: &random)
            }
        } catch {
            metadata.handleRequestFailure(now: now, random: &random)
            return
        }
        network.clusterID = metadata.clusterID
        network.update(nodes: metadata.nodes, now: now)
        group?.metadataChanged(metadata)
        consumer?.addSubscribedPartitions(metadata)
        consumer?.checkTopics(metadata, now: now)
        if let name = metadata.rejectedTopic, let code = metadata.rejection(of: name) {
            let rejection = ClientError.rejected(code, message: "topic '\(name)': \(code.name)")
            consumer?.reportError(rejection)
            share?.reportError(rejection)
        }
        producer?.metadataChanged(metadata, now: now, effects: &effects)
    }

    // MARK: Request results

    private mutating func handleEvents(now: Instant) {
        let events = network.events
        network.events = []
        for event in events {
            switch event {
            case .responded(let purpose, let version, let body):
                handleResponse(purpose, version: version, body: body, now: now)
            case .sent(let purpose):
                if case .produce(let id) = purpose { producer?.sent(id, effects: &effects) }
            case .failed(let purpose, let error, let wasSent):
                failed(purpose, error, wasSent: wasSent, now: now)
            case .lost(let peer):
                metadata.requestUpdate()
                if peer == .coordinator, network.hasLostCoordinator {
                    group?.coordinatorLost(&network, now: now)
                    share?.coordinatorLost(now: now)
                }
            case .ready(let peer, let followsTimeout):
                if followsTimeout { refreshMetadataAfterTimeout(of: peer, now: now) }
            }
        }
    }

    private mutating func handleResponse(
        _ purpose: RequestPurpose, version: Int16, body: SharedBytes, now: Instant
    ) {
        switch purpose {
        case .metadata:
            handleMetadataResponse(version: version, body: body, now: now)
        case .call(let id):
            calls.handleResponse(id, version: version, body: body, effects: &effects)
        case .initProducerID:
            var reader = ByteReader(body)
            do {
                let response = try InitProducerIdResponse(from: &reader, version: version)
                producer?.handleInitProducerIDResponse(response, now: now, effects: &effects)
            } catch {
                let failure = ClientError.malformedResponse(api: "InitProducerId", error)
                producer?.handleInitProducerIDFailure(failure, now: now, effects: &effects)
            }
        case .produce(let id):
            producer?.handleResponse(
                id, version: version, body: body, network: &network, metadata: &metadata,
                now: now, effects: &effects)
        case .transactionCoordinator(let type, let key):
            transactions?.handleLookupResult(
                type, key: key, .success((version, body)), network: &network, now: now,
                effects: &effects)
        case .transaction(let id):
            handleTransactionResponse(id, version: version, body: body, now: now)
        case .fetch(let node):
            consumer?.handleFetchResponse(
                by: node, version: version, body: body, network: &network, metadata: &metadata,
                now: now)
        case .listOffsets(let node):
            consumer?.handleListOffsetsResponse(
                by: node, version: version, body: body, metadata: &metadata, now: now)
        case .group(let kind, let membership):
            handleGroupResponse(
                kind, membership: membership, version: version, body: body, now: now)
        case .share, .shareGroup:
            handleShareResponse(purpose, version: version, body: body, now: now)
        }
    }

    /// Propagates an authentication failure to all components, because trying another server would not help.
    private mutating func handleAuthenticationFailure(_ error: ClientError) {
        metadata.recordRejection(error)
        producer?.handleAuthenticationFailure(error, effects: &effects)
        consumer?.reportError(error)
        share?.reportError(error)
    }

    private mutating func failed(
        _ purpose: RequestPurpose, _ error: ClientError, wasSent: Bool, now: Instant
    ) {
        switch purpose {
        case .metadata:
            metadata.handleRequestFailure(now: now, random: &random)
            if case .authenticationFailed = error { handleAuthenticationFailure(error) }
        case .call(let id):
            calls.failed(id, error, wasSent: wasSent, now: now, random: &random, effects: &effects)
        case .initProducerID:
            producer?.handleInitProducerIDFailure(error, now: now, effects: &effects)
        case .produce(let id):
            producer?.requestFailed(
                id, error, network: network, metadata: &metadata, now: now, effects: &effects)
        case .transactionCoordinator(let type, let key):
            transactions?.handleLookupResult(
                type, key: key, .failure(error), network: &network, now: now, effects: &effects)
        case .transaction(let id):
            transactions?.handleFailure(id, error, metadata: &metadata, now: now, effects: &effects)
        case .fetch(let node):
            consumer?.handleFetchFailure(at: node, error, metadata: &metadata, now: now)
        case .listOffsets(let node):
            consumer?.handleListOffsetsFailure(at: node, error, metadata: &metadata, now: now)
        case .group(let kind, let membership):
            handleGroupFailure(kind, membership: membership, error, now: now)
        case .share, .shareGroup: handleShareFailure(purpose, error, now: now)
        }
    }
}
