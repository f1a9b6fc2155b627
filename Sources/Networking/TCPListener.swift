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
    // SAFETY: `port`, `options`, `home` and the closures never change; the rest is used on `home` only, after
    // `init`.

    /// The maximum number of connections accepted before the listener yields to other work.
    private static let acceptsPerTurnMax = 64
    /// How long the listener backs off if it can neither accept nor reject a connection.
    private static let rest = Duration.milliseconds(100)
    /// The minimum interval between two error reports.
    private static let reportInterval = Duration.seconds(10)

    typealias Adopt = @Sendable (_ accepted: AcceptedSocket) -> Void

    let port: UInt16
    private let options: SocketOptions
    private let home: EpollLoop
    private let adopt: Adopt
    private let report: @Sendable (TransportTrouble) -> Void
    private var doors: [Door]
    private var reserve: OwnedDescriptor?
    private var isOpen = true
    private var refused = 0
    private var nextReport = Instant.zero

    init(
        _ sockets: [BoundSocket], port: UInt16, options: SocketOptions, on home: EpollLoop,
        report: @escaping @Sendable (TransportTrouble) -> Void, adopt: @escaping Adopt
    ) {
        self.port = port
        self.options = options
        self.home = home
        self.adopt = adopt
        self.report = report
        doors = []
        reserve = Self.takeReserve()
        doors = sockets.map { Door($0, of: self) }
        home.post { self.open() }
    }

    private static func takeReserve() -> OwnedDescriptor? {
        let raw = unsafe martlet_open("/dev/null", O_RDONLY, 0)
        return raw >= 0 ? OwnedDescriptor(adopting: raw) : nil
    }

    private func open() {
        guard isOpen else { return }
        for door in doors {
            do throws(Errno) {
                door.watch = try home.watchReading(door.socket.raw, door)
            } catch {
                report(.acceptFailed(port: port, reason: error.reason))
            }
        }
    }

    func close() { home.post { self.shut() } }

    private func shut() {
        isOpen = false
        for door in doors { if let watch = door.watch { home.unwatch(watch) } }
        doors = []
        reserve = nil
    }

    /// One listening socket.
    final class Door: EventSource {
        let socket: BoundSocket
        unowned let listener: TCPListener
        var watch: Watch?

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
        reserve = nil
    }

    // MARK: Accepting

    private func acceptWaiting(at door: Door) {
        for _ in 0..<Self.acceptsPerTurnMax {
            guard isOpen else { return }
            do throws(Errno) {
                if let accepted = try accept(at: door) { adopt(accepted) } else { noteRefusal() }
            } catch {
                if error.wouldBlock { return }
                guard goOn(after: error, at: door) else { return pause(door) }
            }
        }
    }

    /// Accepts one connection. Returns nil if it closed the connection because descriptors are scarce.
    private func accept(at door: Door) throws(Errno) -> AcceptedSocket? {
        var address = SocketAddress()
        let raw = unsafe martlet_accept(door.socket.raw, &address.storage, &address.length)
        let descriptor = try OwnedDescriptor(opening: raw)
        guard hasDescriptorsLeft else { return nil }
        return AcceptedSocket(descriptor, from: address)
    }

    private var hasDescriptorsLeft: Bool {
        guard let threshold = options.refusesFrom else { return true }
        let supply = Descriptors.supplyByPresentLimit
        return supply < threshold
            || (supply < .noneForConnections && options.usesDescriptorReserve?() == true)
    }

    private func noteRefusal() {
        options.connectionRejected?()
        refused += 1
        reportNowAndThen { .outOfDescriptors(port: port, refused: refused) }
    }

    /// Whether accepting can go on after an error.
    private func goOn(after error: Errno, at door: Door) -> Bool {
        switch error.code {
        case ECONNABORTED, EPROTO, ENETDOWN, ENETUNREACH, EHOSTDOWN, EHOSTUNREACH, EPERM:
            // These errors affect only that one connection, which the peer or the network aborted.
            return true
        case EMFILE, ENFILE:
            guard reserve != nil else { return false }
            reserve = nil
            let raw = martlet_accept(door.socket.raw, nil, nil)
            if raw >= 0 { _ = OwnedDescriptor(adopting: raw) }
            reserve = Self.takeReserve()
            noteRefusal()
            return reserve != nil
        default:
            reportNowAndThen { .acceptFailed(port: port, reason: error.reason) }
            return false
        }
    }

    private func reportNowAndThen(_ trouble: () -> TransportTrouble) {
        guard home.now >= nextReport else { return }
        nextReport = home.now + Self.reportInterval
        report(trouble())
        refused = 0
    }

    private func pause(_ door: Door) {
        setReading(false, door)
        home.arm(at: home.now + Self.rest) { [weak self] in
            guard let self, isOpen else { return }
            if reserve == nil { reserve = Self.takeReserve() }
            setReading(true, door)
        }
    }

    private func setReading(_ isReading: Bool, _ door: Door) {
        guard let watch = door.watch else { return }
        do throws(Errno) {
            try home.setReading(isReading, watch, of: door.socket.raw)
        } catch {
            report(.acceptFailed(port: port, reason: error.reason))
        }
    }
}
