internal import Bytes
internal import ClientCore
internal import Model
internal import Observability
internal import Ports

/// The I/O driver of a `ClientStateMachine`. The driver runs on one event loop, performs the I/O that the state machine
/// requests, and passes socket and timer events to the state machine.
///
/// Only the `Loop…` types of this module create drivers. They call `core` and then `scheduleAdvance`.
///
/// The driver advances the state machine once per loop iteration, regardless of the number of events. Data sent in one
/// iteration therefore goes out in one write, and individually appended records share a request.
final class ClientDriver {
    var core: ClientStateMachine
    let runtime: ClientRuntime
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
    /// The number of connections that have become ready since the driver was created.
    private(set) var connectionCount = 0
    /// The source of log events and metrics, or nil if the runtime has no instrumentation or the driver is closed.
    var monitor: ClientMonitor?
    /// The timer of the next metrics report. The first event loop iteration starts it.
    private var metricsTimer: TimerID?

    /// The receiver of the effects that concern the producer, the consumer or the share consumer.
    var onEffect: (ClientEffect) -> Void = { _ in }
    /// The callers that wait for the driver to close after its member has left the group.
    private var closeCompletions: [() -> Void] = []
    private var closeTimer: TimerID?

    /// The size limit in bytes for the first response on a connection. The limit detects a server that speaks a text
    /// protocol, because four bytes of text decode to a frame length above the limit.
    private static let firstResponseBytesMax = 512 << 20

    /// Creates a driver. It must be created and used only on `runtime.loop`.
    init(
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
                options.tls = try runtime.transport.makeTLSContext(settings.allowingNameChanges)
                options.tls?.watchStores { Self.report($0, to: runtime) }
            } catch {
                fault = error
            }
        }
        socketOptions = options
        responseBytesMax = configuration.responseBytesMax
        tlsError = fault
        let role =
            producer != nil
            ? "producer" : consumer != nil ? "consumer" : share != nil ? "share-consumer" : "admin"
        monitor = ClientMonitor(
            runtime.instrumentation, clientID: configuration.clientID, role: role,
            group: consumer?.group?.id ?? share?.groupID)
    }

    var now: Instant { runtime.loop.now }

    /// Logs a warning if the client has reloaded its key store or trust store and has rejected the new contents.
    ///
    /// The clients in tools and services have no logger of their own. As a fallback, they report the warning through
    /// their `IdentityProvider`. That object normally supplies Kerberos tickets and OAuth tokens, but it also has
    /// access to the process's log.
    private static func report(_ result: TLSReloadResult, to runtime: ClientRuntime) {
        guard case .rejected(let error) = result else { return }
        if let logger = runtime.instrumentation.logger {
            return logger.log(KafkaLogEvent(.warning, "certificateReloadFailed", "\(error)"))
        }
        (runtime.identityProvider as? any RenewalFailureReporter)?.reportRenewalFailure(
            "The client keeps its previous key store and trust store. \(error)")
    }
}

// MARK: - Client operations

extension ClientDriver {
    /// Sends a single request and passes the response or error to `then`.
    func call(
        _ request: OutgoingRequest, to destination: RequestDestination,
        within limit: Duration? = nil,
        then: @escaping (Result<CallResponse, ClientError>) -> Void
    ) {
        let id = core.call(request, to: destination, within: limit, now: now)
        callCompletions[id] = then
        scheduleAdvance()
    }

    /// True while the driver waits for its member to leave the group.
    var isClosing: Bool { !closeCompletions.isEmpty }

    /// Closes the driver when the state machine reports that it has left its group, or after `limit`.
    func close(afterLeavingWithin limit: Duration, then: @escaping () -> Void) {
        closeCompletions.append(then)
        closeTimer = closeTimer ?? runtime.loop.scheduleTimer(at: now + limit) { self.close() }
    }

    /// Fails all pending operations and closes all connections.
    func close() {
        core.close(now: now)
        performEffects()
        if runtime.instrumentation.metrics != nil {
            monitor?.publish(core.statistics, isFinal: true)
        }
        monitor = nil
        for id in [timer.take()?.id, closeTimer.take(), metricsTimer.take()] {
            id.map(runtime.loop.cancelTimer)
        }
        for completion in exchange(&closeCompletions, with: []) { completion() }
    }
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
            performEffects()
            rearm()
            scheduleMetricsReport()
        }
    }

    private func scheduleMetricsReport() {
        guard metricsTimer == nil, monitor != nil, runtime.instrumentation.metrics != nil else {
            return
        }
        let deadline = now + runtime.instrumentation.metricsInterval
        metricsTimer = runtime.loop.scheduleTimer(at: deadline) { [weak self] in
            guard let self else { return }
            metricsTimer = nil
            monitor?.publish(core.statistics, isFinal: false)
            scheduleMetricsReport()
        }
    }

    func performEffects() {
        for effect in core.takeEffects() {
            monitor?.observe(effect, now: now)
            if case .report(.connected) = effect { connectionCount += 1 }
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
            case .left: if isClosing { close() }
            case .delivered, .bufferAvailable, .flushed, .transactionCompleted, .recordsReady,
                .rebalanced, .committed, .committedOffsets, .acknowledged, .shareCommitted, .report:
                onEffect(effect)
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
        monitor?.count(.receivedBytes, frames.reduce(0) { $0 + $1.count })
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
