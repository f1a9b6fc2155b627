internal import Bytes
internal import Glibc
internal import Model
internal import Platform
internal import Ports

/// A non-blocking TCP connection that belongs to one event loop. Kafka's equivalent is `KafkaChannel`.
///
/// Legal transitions: connecting → handshaking → open → finishing → closed, and from any state to closed. Only TLS
/// connections enter `handshaking`. Accepted connections skip `connecting`.
/// - *connecting*: The host is being resolved and its addresses are being tried. Sends are queued.
/// - *handshaking*: The TLS handshake is in progress. Sends are queued.
/// - *open*: Frames are sent and received.
/// - *finishing*: `close` was called. The send queue is draining, and reading has stopped.
/// - *closed*: The descriptor is closed. The handler is notified by the end of the current loop iteration.
///
/// The descriptor is registered once, edge-triggered for both directions. `isReadable` and `isWritable` cache the
/// readiness from epoll until a system call shows otherwise. Reading continues until the socket is drained or the
/// iteration's budget is used up. Writing happens at the end of the iteration, so all its responses share one call.
final class TCPConnection: Connection, EventSource, @unchecked Sendable {
    // SAFETY: accessed only on its loop. It is `Sendable` so that worker threads can post results back to that loop.

    /// How long `close` waits for the send queue to drain.
    static let lingerTimeout = Duration.seconds(30)
    /// The cap on configured timeouts. It is effectively infinite but does not overflow when added to the current time.
    static let waitMax = Duration.hours(24 * 3650)

    enum Phase {
        case connecting(ConnectAttempt)
        case handshaking
        case open
        case finishing
        case closed
    }

    let network: EventLoopNetworkState
    let services: SharedTransportState
    let options: SocketOptions
    var peer: String
    var handler: (any ConnectionHandler)?
    /// The connected IP address while it is not yet confirmed to work. Set only if the host name resolves to several
    /// addresses.
    var unconfirmedAddress: String?
    var unconfirmedFrameCount = 0

    var phase: Phase
    var socket: OwnedDescriptor?
    var watch: EventRegistration?
    /// The TLS session. It is nil for plaintext connections and until the socket is connected.
    var tls: TLSStream?
    var handshakeTimer: TimerID?
    /// Whether the connection is queued for a TLS handshake step.
    var isQueuedForHandshake = false

    var reader: FrameReader
    var isReadable = false
    var isReadingEnabled = true
    /// Whether an error or end of stream is pending after the readable data, so reading must continue after a short
    /// read.
    var mustReadToEnd = false
    /// Whether the peer has shut down its sending side.
    var peerHasEnded = false
    var isReadScheduled = false
    /// The current receive low-water mark (`SO_RCVLOWAT`) in bytes.
    var receiveLowWaterMark = 1
    /// The number of bytes to read until a limit from `limitReceiveBuffer` ends, or 0 if there is no such limit.
    var bytesUntilAutomaticBuffer = 0
    /// Whether TLS must write before it can continue reading.
    var readsOnceWritable = false
    /// Whether `SocketOptions.handOff` has yet to decide on this connection.
    var awaitsHandOffDecision: Bool

    var queue = SendQueue()
    var isWritable = false
    var isFlushScheduled = false
    var isWaitingForDisk = false
    /// The memory of the file data at the head of the send queue, if that data was read into memory.
    var fileBuffer: FileBufferBudget.Reservation?
    var isCorked = false
    /// Whether a file transfer has failed with EAGAIN on this socket.
    var hasBeenFull = false
    /// Whether a flush left data in the queue. If so, the handler is notified when the queue drains.
    var hasBacklog = false

    private var lastActivity = Instant.zero
    /// The time at which a read from the socket last returned data.
    var lastRead: Instant?
    private var idleTimer: TimerID?
    private var lingerTimer: TimerID?

    init(
        _ network: EventLoopNetworkState, services: SharedTransportState, options: SocketOptions,
        peer: String,
        phase: Phase
    ) {
        self.network = network
        self.services = services
        self.options = options
        self.peer = peer
        self.phase = phase
        awaitsHandOffDecision = options.handOff != nil
        reader = FrameReader(options.framing)
    }

    var loop: any EventLoop { network.loop }
    var unsentByteCount: Int { queue.byteCount }
    var peerSubject: String? { tls?.peerSubject }

    var isOpen: Bool { if case .open = phase { true } else { false } }
    var isClosed: Bool { if case .closed = phase { true } else { false } }
    var isFinishing: Bool { if case .finishing = phase { true } else { false } }

    // MARK: Starting

    /// Starts the connection on an accepted socket.
    ///
    /// - Parameter tls: The established TLS session, if the connection was moved from another loop.
    func begin(
        on accepted: consuming OwnedDescriptor, _ tls: TLSStream? = nil,
        handler: any ConnectionHandler
    ) {
        guard !isClosed else { return notifyClosed(handler, .closedLocally) }
        self.handler = handler
        socket = consume accepted
        isWritable = true
        guard startWatching() else { return }
        startIdleTimer()
        if let tls {
            self.tls = tls
            // epoll does not report data that OpenSSL has already buffered, so read without waiting for an event.
            isReadable = true
            scheduleRead()
        } else if options.tls != nil {
            let limit = min(options.connectTimeout, Self.waitMax)
            return beginHandshake(as: .server, until: network.loop.now + limit)
        }
        if !queue.isEmpty || isFinishing { scheduleFlush() }
    }

    /// Registers the socket with the loop. If that fails, it closes the connection and returns false.
    func startWatching() -> Bool {
        guard let raw = socket?.raw else { return false }
        do throws(Errno) {
            watch = try network.loop.watch(raw, self)
            return true
        } catch {
            finish(failure(error, "watch"))
            return false
        }
    }

    // MARK: Events

    func ready(_ readiness: Readiness) {
        if case .connecting(let attempt) = phase {
            return attemptEnded(attempt, readiness)
        }
        if case .handshaking = phase { return network.scheduleHandshakeStep(self) }
        if readiness.has(.writable) {
            isWritable = true
            if readsOnceWritable {
                readsOnceWritable = false
                isReadable = true
                scheduleRead()
            }
            if !queue.isEmpty { flush() }
        }
        if readiness.has(.ending) { mustReadToEnd = true }
        if readiness.has(.broken), !isOpen || !isReadingEnabled {
            // No read will surface the error and no more data can be sent, so close now.
            return finish(socketErrorCloseReason())
        }
        if readiness.has(.readable) || mustReadToEnd {
            isReadable = true
            readAll()
        }
    }

    private func socketErrorCloseReason() -> CloseReason {
        if isFinishing { return .closedLocally }
        let code = socket?.pendingError ?? 0
        return failure(Errno(code == 0 ? ECONNRESET : code), "receive")
    }

    func failure(_ errno: Errno, _ operation: String) -> CloseReason {
        .failed(NetworkError(errno, operation: operation, address: peer))
    }

    // MARK: Idle timeout

    /// Records that bytes were sent or received, which postpones the idle timeout.
    func recordActivity() { lastActivity = network.loop.now }

    func startIdleTimer() {
        recordActivity()
        guard let limit = options.idleTimeout.map({ min($0, Self.waitMax) }) else { return }
        idleTimer = network.loop.scheduleTimer(at: lastActivity + limit) {
            self.idleTimerFired(limit)
        }
    }

    private func idleTimerFired(_ limit: Duration) {
        idleTimer = nil
        if receiveLowWaterMark > 1 {
            // Bytes below the low-water mark may have arrived without an event, and they count as activity.
            isReadable = true
            readAll()
        }
        guard !isClosed else { return }
        let deadline = lastActivity + limit
        guard deadline > network.loop.now else { return finish(.idle) }
        idleTimer = network.loop.scheduleTimer(at: deadline) { self.idleTimerFired(limit) }
    }

    // MARK: Closing

    func close(discarding: Bool) {
        switch phase {
        case .closed: return
        case .connecting, .handshaking: finish(.closedLocally)
        case .open, .finishing:
            if discarding || queue.isEmpty { return finish(.closedLocally) }
            guard isOpen else { return }
            phase = .finishing
            lingerTimer = network.loop.scheduleTimer(at: network.loop.now + Self.lingerTimeout) {
                self.finish(.closedLocally)
            }
            scheduleFlush()
        }
    }

    /// Closes the connection and releases its resources immediately. The handler is notified at the end of this loop
    /// iteration.
    func finish(_ reason: CloseReason) {
        guard !isClosed else { return }
        if case .connecting(let attempt) = phase { attempt.end(on: network.loop) }
        recordAddressFailure()
        if case .closedLocally = reason { tls?.sendCloseNotify() }
        phase = .closed
        releaseResources()
        guard let handler else { return }
        self.handler = nil
        notifyClosed(handler, reason)
    }

    private func notifyClosed(_ handler: any ConnectionHandler, _ reason: CloseReason) {
        network.loop.atEndOfIteration { handler.closed(self, reason) }
    }

    func releaseResources() {
        for timer in [idleTimer, lingerTimer, handshakeTimer] {
            if let timer { network.loop.cancelTimer(timer) }
        }
        idleTimer = nil
        lingerTimer = nil
        handshakeTimer = nil
        dropSocket()
        queue.discardAll()
        fileBuffer = nil
        reader = FrameReader(options.framing)
    }

    /// Closes the connection's socket, if it has one.
    func dropSocket() {
        if let watch { network.loop.unwatch(watch) }
        watch = nil
        tls = nil
        socket = nil
        isCorked = false
    }

    func loopStopped() {
        // The loop has already canceled the registration and the timers.
        phase = .closed
        watch = nil
        tls = nil
        socket = nil
        queue.discardAll()
        handler = nil
    }
}
