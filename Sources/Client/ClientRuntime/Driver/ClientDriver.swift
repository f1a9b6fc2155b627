internal import Bytes
internal import ClientCore
public import Model
internal import Ports

/// The I/O driver of a `ClientStateMachine`. The driver runs on one event loop, performs the I/O that the state machine
/// requests, and passes socket and timer events to the state machine.
///
/// The driver advances the state machine once per loop iteration, regardless of the number of events. Data sent in one
/// iteration therefore goes out in one write, and individually appended records share a request.
public final class ClientDriver {
    var core: ClientStateMachine
    public let runtime: ClientRuntime
    private let socketOptions: SocketOptions
    private let responseBytesMax: Int
    /// The error from creating the TLS context, if any. Every connection attempt fails with this error.
    private let tlsError: TLSError?
    private var connections: [ConnectionID: ConnectionEventForwarder] = [:]
    /// The token sources of the connections that are authenticating with Kerberos or a token endpoint.
    var tokenExchanges: [ConnectionID: any ExternalSASLExchange<SASLClientToken>] = [:]
    private var callCompletions: [CallID: (Result<CallResponse, ClientError>) -> Void] = [:]
    private var timer: (id: TimerID, deadline: Instant)?
    private var isAdvanceDue = false

    /// Called with the result of each produced batch.
    public var onDelivery: (DeliveryReport) -> Void = { _ in }
    /// Called when the producer's buffer has free space again.
    public var onBufferAvailable: () -> Void = {}
    /// Called when all records appended before `flush` are acknowledged or have failed.
    public var onFlushed: () -> Void = {}
    /// Called when the consumer has records or an error to return.
    public var onRecords: () -> Void = {}
    /// Called for each rebalance event of the consumer's group.
    public var onRebalance: (RebalanceEvent) -> Void = { _ in }
    /// Called with the result of a share consumer's acknowledgements.
    public var onAcknowledged: (AcknowledgementOutcome) -> Void = { _ in }
    private var commits: [UInt64: (ClientError?) -> Void] = [:]
    private var offsetFetches: [UInt64: (CommittedOffsets) -> Void] = [:]
    var shareCommits: [UInt64: ([AcknowledgementOutcome]) -> Void] = [:]
    var transactionCompletions: [UInt64: (ClientError?) -> Void] = [:]
    private var flushCompletions: [() -> Void] = []
    var leaveCompletions: [() -> Void] = []
    var operationCount: UInt64 = 0

    /// The size limit in bytes for the first response on a connection. The limit detects a server that speaks a text
    /// protocol, because four bytes of text decode to a frame length above the limit.
    private static let firstResponseBytesMax = 512 << 20

    /// Creates a driver. It must be created and used only on `runtime.loop`.
    public init(
        _ configuration: ClientConfiguration, producer: ProducerConfiguration? = nil,
        consumer: ConsumerConfiguration? = nil, share: ShareConfiguration? = nil,
        runtime: ClientRuntime
    ) {
        self.runtime = runtime
        core = ClientStateMachine(
            configuration, producer: producer, consumer: consumer, share: share,
            seed: runtime.entropy.next())
        var options = SocketOptions(
            framing: .lengthPrefixed(
                limit: min(configuration.responseBytesMax, Self.firstResponseBytesMax)),
            connectTimeout: configuration.connectTimeout)
        var fault: TLSError?
        if let settings = configuration.tls {
            do throws(TLSError) {
                options.tls = try runtime.transport.makeTLSContext(settings)
            } catch {
                fault = error
            }
        }
        socketOptions = options
        responseBytesMax = configuration.responseBytesMax
        tlsError = fault
    }

    var now: Instant { runtime.loop.now }
}

// MARK: - Client operations

extension ClientDriver {
    /// Sends a single request and passes the response or error to `then`.
    public func call(
        _ request: OutgoingRequest, to destination: RequestDestination,
        within limit: Duration? = nil,
        then: @escaping (Result<CallResponse, ClientError>) -> Void
    ) {
        let id = core.call(request, to: destination, within: limit, now: now)
        callCompletions[id] = then
        scheduleAdvance()
    }

    /// Appends a record to the producer's buffer.
    public func send(
        _ record: ProducerRecord, token: UInt64
    ) throws(ClientError) -> AppendOutcome {
        scheduleAdvance()
        return try core.send(record, token: token, now: now, wallTime: runtime.loop.wallTime)
    }

    /// Sends all buffered records without lingering. `onFlushed` is called when they have completed.
    public func flush() {
        core.flush()
        scheduleAdvance()
    }

    /// Flushes like `flush()`, and calls `then` when all records that were appended before this call have completed.
    public func flush(then: @escaping () -> Void) {
        // A `flushed` effect that is already pending belongs to an earlier flush, so it must not complete this one.
        runtime.loop.atEndOfIteration { [self] in
            perform()
            flushCompletions.append(then)
            flush()
            perform()
        }
    }

    /// Replaces the consumer's assignment with these partitions.
    public func assign(_ assignment: [(partition: TopicPartition, start: StartPosition)]) {
        core.assign(assignment)
        scheduleAdvance()
    }

    /// Reads all current and future partitions of the subscribed topics without joining a group.
    public func subscribeWithoutGroup(_ subscription: Subscription) throws(ClientError) {
        try core.subscribeWithoutGroup(subscription)
        scheduleAdvance()
    }

    /// Moves the consumer's position in a partition to `start`. Returns false if the partition is not assigned.
    public func seek(_ partition: TopicPartition, to start: StartPosition) -> Bool {
        scheduleAdvance()
        return core.seek(partition, to: start)
    }

    /// Rewinds each partition to the given offset, the first one that the application has not processed.
    public func rewind(from offsets: [TopicPartition: Offset]) {
        core.rewind(from: offsets)
        scheduleAdvance()
    }

    /// Pauses or resumes fetching from a partition. Returns false if the partition is not assigned.
    public func setPaused(_ partition: TopicPartition, _ isPaused: Bool) -> Bool {
        scheduleAdvance()
        return core.setPaused(partition, isPaused)
    }

    /// Returns the offset of the next record to return to the application, or nil if it is not known yet.
    public func position(of partition: TopicPartition) -> Offset? {
        core.position(of: partition)
    }

    /// Returns the ID under which a topic in use is fetched, or nil if the metadata has none.
    package func topicID(of topic: Identifier) -> TopicID? { core.topicID(of: topic) }

    /// Returns the end of the readable records according to the last fetch response, or nil if it is not known yet.
    package func endOffset(of partition: TopicPartition) -> Offset? {
        core.endOffset(of: partition)
    }

    /// Removes and returns about `limit` bytes of fetched data.
    public func take(atMost limit: Int = .max) throws(ClientError) -> [FetchedChunk] {
        scheduleAdvance()
        return try core.take(atMost: limit)
    }

    /// Fails all pending operations and closes all connections.
    public func close() {
        core.close(now: now)
        perform()
        if let timer { runtime.loop.cancelTimer(timer.id) }
        timer = nil
    }
}

// MARK: - Group operations

/// The result of an offset fetch. Partitions without a committed offset are omitted.
public typealias CommittedOffsets = Result<[TopicPartition: CommittedOffset], ClientError>

extension ClientDriver {
    /// Joins the group with this subscription, or replaces the current subscription.
    public func subscribe(_ subscription: Subscription) throws(ClientError) {
        try core.subscribe(subscription, now: now)
        scheduleAdvance()
    }

    /// Commits offsets, revokes all partitions and leaves the group.
    public func leave(then: @escaping () -> Void) {
        leaveCompletions.append(then)
        core.leave(now: now)
        scheduleAdvance()
    }

    /// Commits `offsets`, or the consumer's current positions if `offsets` is nil. `unread` gives each partition's
    /// first offset that the application has not seen; positions are not committed beyond it.
    public func commit(
        _ offsets: [TopicPartition: CommittedOffset]?,
        before unread: [TopicPartition: Offset] = [:],
        within limit: Duration, then: ((ClientError?) -> Void)?
    ) {
        var operationID: UInt64?
        if let then {
            operationCount += 1
            commits[operationCount] = then
            operationID = operationCount
        }
        core.commit(offsets, before: unread, operationID: operationID, within: limit, now: now)
        scheduleAdvance()
    }

    /// Fetches the committed offsets of these partitions.
    public func committed(
        _ partitions: [TopicPartition], within limit: Duration,
        then: @escaping (CommittedOffsets) -> Void
    ) {
        operationCount += 1
        offsetFetches[operationCount] = then
        core.committed(partitions, operationID: operationCount, within: limit, now: now)
        scheduleAdvance()
    }

    /// Notifies the consumer that a poll has started, which marks the previously returned records as processed.
    public func pollStarted() {
        core.pollStarted(now: now)
        scheduleAdvance()
    }

    /// Notifies the consumer that the poll has returned and the application is processing records.
    public func pollEnded() {
        core.pollEnded(now: now)
        scheduleAdvance()
    }

    /// Sets whether partition revocation waits for `rebalanceListenerFinished`.
    public func setHasRebalanceListener(_ isListening: Bool) {
        core.setHasRebalanceListener(isListening)
    }

    /// Notifies the consumer that the rebalance listener has handled the last rebalance event.
    public func rebalanceListenerFinished() {
        core.rebalanceListenerFinished()
        scheduleAdvance()
    }

    /// The partitions assigned to the consumer, in ascending order.
    public var assignment: [TopicPartition] { core.assignment }

    /// The consumer's member ID and its generation or member epoch, or nil if it has no group.
    public var membership: (memberID: Identifier, epoch: Int32)? { core.membership }
}

// MARK: - Event loop iterations

extension ClientDriver {
    func scheduleAdvance() {
        guard !isAdvanceDue else { return }
        isAdvanceDue = true
        runtime.loop.atEndOfIteration { [self] in
            isAdvanceDue = false
            core.wallTime = runtime.loop.wallTime
            core.advance(to: now)
            perform()
            rearm()
        }
    }

    private func perform() {
        for effect in core.takeEffects() {
            switch effect {
            case .connect(let id, let address): connect(id, address)
            case .send(let id, let frame):
                connections[id]?.connection?.send([.bytes(frame)])
            case .requestSASLToken(let id, let request, let host):
                requestToken(request, for: id, host: host)
            case .close(let id):
                tokenExchanges[id] = nil
                connections.removeValue(forKey: id)?.connection?.close(discarding: true)
            case .responded(let id, let response):
                callCompletions.removeValue(forKey: id)?(.success(response))
            case .failed(let id, let error):
                callCompletions.removeValue(forKey: id)?(.failure(error))
            case .delivered(let delivery): onDelivery(delivery)
            case .bufferAvailable: onBufferAvailable()
            case .flushed:
                onFlushed()
                while !flushCompletions.isEmpty { flushCompletions.removeFirst()() }
            case .transactionCompleted(let operationID, let error):
                transactionCompletions.removeValue(forKey: operationID)?(error)
            case .recordsReady: onRecords()
            case .rebalanced(let event): onRebalance(event)
            case .committed(let operationID, let error):
                commits.removeValue(forKey: operationID)?(error)
            case .committedOffsets(let operationID, let result):
                offsetFetches.removeValue(forKey: operationID)?(result)
            case .acknowledged(let outcome): onAcknowledged(outcome)
            case .shareCommitted(let operationID, let outcomes):
                shareCommits.removeValue(forKey: operationID)?(outcomes)
            case .left:
                let waiting = leaveCompletions
                leaveCompletions = []
                for completion in waiting { completion() }
            }
        }
    }

    private func rearm() {
        let deadline = core.nextDeadline(now: now)
        if let timer {
            guard timer.deadline != deadline else { return }
            runtime.loop.cancelTimer(timer.id)
            self.timer = nil
        }
        guard deadline != .distantFuture else { return }
        let id = runtime.loop.scheduleTimer(at: deadline) { [weak self] in
            self?.timer = nil
            self?.scheduleAdvance()
        }
        timer = (id, deadline)
    }

    private func connect(_ id: ConnectionID, _ address: ServerAddress) {
        if let tlsError {
            runtime.loop.scheduleTimer(at: now) { [weak self] in
                self?.closed(id, because: tlsError.description)
            }
            return
        }
        let forwarder = ConnectionEventForwarder(id, driver: self)
        connections[id] = forwarder
        forwarder.connection = runtime.transport.connect(
            host: address.host, port: address.port, options: socketOptions, on: runtime.loop,
            handler: forwarder)
    }
}

// MARK: - Connections

extension ClientDriver {
    /// The handler of one connection. It forwards the connection's events to the driver with its `ConnectionID`.
    private final class ConnectionEventForwarder: ConnectionHandler {
        let id: ConnectionID
        weak var driver: ClientDriver?
        var connection: (any Connection)?
        private var hasReceived = false

        init(_ id: ConnectionID, driver: ClientDriver) {
            self.id = id
            self.driver = driver
        }

        func connected(_ connection: any Connection) { driver?.connected(id) }

        func received(_ frames: [SharedBytes], on connection: any Connection) {
            if !hasReceived, let driver {
                hasReceived = true
                connection.setFrameLimit(driver.responseBytesMax)
            }
            driver?.received(frames, on: id)
        }

        func drained(_ connection: any Connection) {}

        func closed(_ connection: any Connection, _ reason: CloseReason) {
            driver?.closed(id, because: reason.message)
        }
    }

    fileprivate func connected(_ id: ConnectionID) {
        core.connected(id, now: now)
        scheduleAdvance()
    }

    fileprivate func received(_ frames: [SharedBytes], on id: ConnectionID) {
        core.received(frames, on: id, now: now)
        scheduleAdvance()
    }

    fileprivate func closed(_ id: ConnectionID, because reason: String) {
        connections[id] = nil
        tokenExchanges[id] = nil
        core.closed(id, because: reason, now: now)
        scheduleAdvance()
    }
}

extension CloseReason {
    /// The reason why the connection closed, as text for error messages.
    fileprivate var message: String {
        switch self {
        case .closedByPeer: "the server closed the connection"
        case .failed(let error): error.reason
        case .closedLocally: "the client closed the connection"
        case .invalidFrame(let length) where length >> 16 == 0x1503:
            "the server's listener uses TLS. Set security.protocol to SSL or SASL_SSL"
        case .invalidFrame(let length): "a response of \(length) bytes exceeds the size limit"
        case .idle: "the idle timeout expired"
        }
    }
}
