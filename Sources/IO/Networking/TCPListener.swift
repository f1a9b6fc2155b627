internal import CPlatform
internal import Glibc
internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// A listener with one socket for each address of its host. The first event loop accepts all connections and
/// distributes them round-robin across the loops. Kafka's equivalent is `Acceptor`.
///
/// If the process runs out of descriptors, epoll would report a pending connection forever. The listener therefore
/// keeps a spare descriptor. It releases the spare, accepts and closes the connection, and then reopens the spare.
final class TCPListener: Listener, @unchecked Sendable {
    // SAFETY: `port`, `options`, `acceptorLoop` and the closures never change, and `idleSockets` has a lock. After
    // `init`, all other properties are accessed only on `acceptorLoop`.

    /// The maximum number of connections accepted before the listener yields to other work.
    private static let acceptsPerIterationMax = 64
    /// How long the listener backs off if it can neither accept nor reject a connection.
    private static let acceptBackoff = Duration.milliseconds(100)
    /// The minimum interval between two error reports.
    private static let reportInterval = Duration.seconds(10)

    typealias Adopt = @Sendable (_ accepted: AcceptedSocket) -> Void

    let port: UInt16
    private let options: SocketOptions
    private let acceptorLoop: EpollLoop
    private let adopt: Adopt
    private let report: @Sendable (ListenerProblem) -> Void
    /// The sockets that are bound but do not listen.
    private let idleSockets: Mutex<[BoundSocket]>
    private var listeningSockets: [ListeningSocket] = []
    private var spareDescriptor: OwnedDescriptor?
    private var isOpen = true
    private var rejectedCount = 0
    private var nextReport = Instant.zero

    init(
        _ sockets: [BoundSocket], port: UInt16, options: SocketOptions, on acceptorLoop: EpollLoop,
        report: @escaping @Sendable (ListenerProblem) -> Void, adopt: @escaping Adopt
    ) {
        self.port = port
        self.options = options
        self.acceptorLoop = acceptorLoop
        self.adopt = adopt
        self.report = report
        idleSockets = Mutex(options.listenMode == .immediate ? [] : sockets)
        spareDescriptor = Self.openSpareDescriptor()
        if options.listenMode == .immediate { acceptorLoop.post { self.open(sockets) } }
    }

    func startListening() throws(NetworkError) {
        guard options.listenMode == .deferred else { return }
        let sockets = idleSockets.withLock { exchange(&$0, with: []) }
        for socket in sockets {
            do throws(Errno) {
                try socket.listen(backlog: options.backlog)
            } catch {
                let address = SocketAddress.local(of: socket.raw)?.text ?? "port \(port)"
                throw NetworkError(error, operation: "listen", address: address)
            }
        }
        acceptorLoop.post { self.open(sockets) }
    }

    private static func openSpareDescriptor() -> OwnedDescriptor? {
        let raw = unsafe martlet_open("/dev/null", O_RDONLY, 0)
        return raw >= 0 ? OwnedDescriptor(adopting: raw) : nil
    }

    private func open(_ sockets: [BoundSocket]) {
        guard isOpen else { return }
        for socket in sockets {
            let listening = ListeningSocket(socket, of: self)
            listeningSockets.append(listening)
            do throws(Errno) {
                listening.watch = try acceptorLoop.watchReading(listening.socket.raw, listening)
            } catch {
                report(.acceptFailed(port: port, reason: error.reason))
            }
        }
    }

    func close() {
        idleSockets.withLock { $0 = [] }
        acceptorLoop.post { self.closeSockets() }
    }

    private func closeSockets() {
        isOpen = false
        for listening in listeningSockets {
            if let watch = listening.watch { acceptorLoop.unwatch(watch) }
        }
        listeningSockets = []
        spareDescriptor = nil
    }

    /// One listening socket.
    final class ListeningSocket: EventSource {
        let socket: BoundSocket
        unowned let listener: TCPListener
        var watch: EventRegistration?

        init(_ socket: BoundSocket, of listener: TCPListener) {
            self.socket = socket
            self.listener = listener
        }

        func ready(_ readiness: Readiness) { listener.acceptWaiting(at: self) }
        func loopStopped() {
            watch = nil
            listener.loopStopped()
        }
    }

    private func loopStopped() {
        isOpen = false
        spareDescriptor = nil
    }

    // MARK: Accepting

    private func acceptWaiting(at listening: ListeningSocket) {
        for _ in 0..<Self.acceptsPerIterationMax {
            guard isOpen else { return }
            do throws(Errno) {
                if let accepted = try accept(at: listening) {
                    adopt(accepted)
                    if let delay = options.acceptDelay?(), delay > .zero {
                        return pause(listening, for: delay)
                    }
                } else {
                    recordRejection()
                }
            } catch {
                if error.wouldBlock { return }
                guard canContinue(after: error, at: listening) else {
                    return pause(listening, for: Self.acceptBackoff)
                }
            }
        }
    }

    /// Accepts one connection. Returns nil if it closed the connection because descriptors are scarce.
    private func accept(at listening: ListeningSocket) throws(Errno) -> AcceptedSocket? {
        var address = SocketAddress()
        let raw = unsafe martlet_accept(listening.socket.raw, &address.storage, &address.length)
        let descriptor = try OwnedDescriptor(opening: raw)
        guard hasDescriptorsLeft else { return nil }
        return AcceptedSocket(descriptor, from: address)
    }

    private var hasDescriptorsLeft: Bool {
        guard let threshold = options.rejectionThreshold else { return true }
        let supply = FileDescriptorCounter.pressureAtCurrentLimit
        return supply < threshold
            || (supply < .rejectingAllConnections && options.usesDescriptorReserve?() == true)
    }

    private func recordRejection() {
        options.connectionRejected?()
        rejectedCount += 1
        reportRateLimited { .outOfDescriptors(port: port, rejectedCount: rejectedCount) }
    }

    /// Returns true if the listener can continue to accept connections after `error`.
    private func canContinue(after error: Errno, at listening: ListeningSocket) -> Bool {
        switch error.code {
        case ECONNABORTED, EPROTO, ENETDOWN, ENETUNREACH, EHOSTDOWN, EHOSTUNREACH, EPERM:
            // These errors affect only that one connection, which the peer or the network aborted.
            return true
        case EMFILE, ENFILE:
            guard spareDescriptor != nil else { return false }
            spareDescriptor = nil
            let raw = martlet_accept(listening.socket.raw, nil, nil)
            if raw >= 0 { _ = OwnedDescriptor(adopting: raw) }
            spareDescriptor = Self.openSpareDescriptor()
            recordRejection()
            return spareDescriptor != nil
        default:
            reportRateLimited { .acceptFailed(port: port, reason: error.reason) }
            return false
        }
    }

    private func reportRateLimited(_ problem: () -> ListenerProblem) {
        guard acceptorLoop.now >= nextReport else { return }
        nextReport = acceptorLoop.now + Self.reportInterval
        report(problem())
        rejectedCount = 0
    }

    private func pause(_ listening: ListeningSocket, for delay: Duration) {
        setReading(false, listening)
        acceptorLoop.scheduleTimer(at: acceptorLoop.now + delay) { [weak self] in
            guard let self, isOpen else { return }
            if spareDescriptor == nil { spareDescriptor = Self.openSpareDescriptor() }
            setReading(true, listening)
        }
    }

    private func setReading(_ isReading: Bool, _ listening: ListeningSocket) {
        guard let watch = listening.watch else { return }
        do throws(Errno) {
            try acceptorLoop.setReading(isReading, watch, of: listening.socket.raw)
        } catch {
            report(.acceptFailed(port: port, reason: error.reason))
        }
    }
}
