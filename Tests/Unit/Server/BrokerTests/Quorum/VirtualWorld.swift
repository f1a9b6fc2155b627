import Bytes
import Model
import Ports
import Wire
import WireMessages

/// A single-threaded event loop with virtual time, on which a test runs several drivers.
final class VirtualLoop: EventLoop, @unchecked Sendable {
    // SAFETY: each test runs on a single thread.
    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    private var posted: [@Sendable () -> Void] = []
    private var endings: [() -> Void] = []
    private var timers: [(id: UInt64, at: Instant, work: () -> Void)] = []
    private var nextTimer: UInt64 = 0

    var wallTime: Timestamp { Timestamp(1_700_000_000_000 + now.nanoseconds / 1_000_000) }
    var isCurrent: Bool { true }
    func post(_ work: @escaping @Sendable () -> Void) { posted.append(work) }
    func atEndOfIteration(_ work: @escaping () -> Void) { endings.append(work) }

    func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
        nextTimer += 1
        timers.append((nextTimer, deadline, work))
        return TimerID(rawValue: nextTimer)
    }

    func cancelTimer(_ timer: TimerID) { timers.removeAll { $0.id == timer.rawValue } }

    /// Runs the virtual event loop for `duration`, or until `isDone` returns true.
    func run(_ duration: Duration, until isDone: () -> Bool = { false }) {
        let end = now + duration
        while !isDone() {
            if !posted.isEmpty {
                posted.removeFirst()()
            } else if !endings.isEmpty {
                endings.removeFirst()()
            } else if let next = timers.map(\.at).min(), next <= end {
                now = max(now, next)
                guard let at = timers.firstIndex(where: { $0.at == next }) else { return }
                timers.remove(at: at).work()
            } else {
                now = end
                return
            }
        }
    }
}

/// A fake flusher that runs disk operations later on the virtual event loop, instead of on a disk thread.
final class VirtualFlusher: Flusher, @unchecked Sendable {
    private let loop: VirtualLoop
    private let disk: any FileSystem
    var isDead = false
    init(_ loop: VirtualLoop, _ disk: any FileSystem) {
        self.loop = loop
        self.disk = disk
    }
    var busySince: Instant? { nil }

    /// The duration of each disk operation. Operations run sequentially.
    var latency = Duration.zero
    private var freeAt = Instant.zero
    /// True while the flusher runs work that belongs on the disk thread rather than on the event loop.
    private(set) var isWorking = false

    func perform(_ work: @escaping @Sendable () -> Void) {
        loop.post { [self] in
            freeAt = max(freeAt, loop.now) + latency
            _ = loop.scheduleTimer(at: freeAt) { [self] in
                isWorking = true
                if !isDead { work() }
                isWorking = false
            }
        }
    }

    func sync(
        _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        perform { [disk] in
            do throws(FileError) {
                for file in files { try file.sync() }
                for path in paths { try disk.sync(path) }
                loop.post { completion(nil) }
            } catch {
                let failure = error
                loop.post { completion(failure) }
            }
        }
    }
}

/// An in-memory transport that connects the nodes of one test by port number.
final class VirtualNetwork: Transport, @unchecked Sendable {
    let loop: VirtualLoop
    /// The request handler of each port. A port has no handler while its node is down.
    var servers: [UInt16: (SharedBytes, @escaping (SharedBytes) -> Void) -> Void] = [:]
    private var connections: [VirtualConnection] = []

    init(_ loop: VirtualLoop) { self.loop = loop }

    func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any EventLoop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener {
        throw NetworkError(.failed, operation: "listen", address: host, reason: "not supported")
    }

    func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any EventLoop,
        handler: any ConnectionHandler
    ) -> any Connection {
        let connection = VirtualConnection(port: port, network: self, handler: handler)
        connections.append(connection)
        self.loop.post { connection.establish() }
        return connection
    }

    /// Simulates a crash of the node at `port` and resets its connections.
    func kill(_ port: UInt16) {
        servers[port] = nil
        for connection in connections where connection.port == port { connection.reset() }
        connections.removeAll { $0.port == port }
    }
}

final class VirtualConnection: Connection, @unchecked Sendable {
    let port: UInt16
    private let network: VirtualNetwork
    private var handler: (any ConnectionHandler)?

    init(port: UInt16, network: VirtualNetwork, handler: any ConnectionHandler) {
        self.port = port
        self.network = network
        self.handler = handler
    }

    var peer: String { "localhost:\(port)" }
    var loop: any EventLoop { network.loop }
    var unsentByteCount: Int { 0 }
    func setReading(_ isReading: Bool) {}

    func establish() {
        if network.servers[port] == nil { reset() } else { handler?.connected(self) }
    }

    func reset() {
        let error = NetworkError(.reset, operation: "read", address: peer, reason: "reset")
        end(.failed(error))
    }

    func close(discarding: Bool) { end(.closedLocally) }

    private func end(_ reason: CloseReason) {
        guard let handler else { return }
        self.handler = nil
        let last = LoopBound(handler, on: loop)
        network.loop.post { [self] in last.take().closed(self, reason) }
    }

    func send(_ pieces: [OutgoingChunk]) {
        for piece in pieces {
            guard case .bytes(let frame) = piece else { continue }
            network.loop.post { [self] in
                guard handler != nil, let server = network.servers[port] else { return }
                server(frame.suffix(from: 4)) { response in
                    self.network.loop.post {
                        self.handler?.received([response.suffix(from: 4)], on: self)
                    }
                }
            }
        }
    }
}

final class VirtualEntropy: RandomSource, @unchecked Sendable {
    private var random: PRNG
    init(seed: UInt64) { random = PRNG(seed: seed) }
    func next() -> UInt64 { random.next() }
}
