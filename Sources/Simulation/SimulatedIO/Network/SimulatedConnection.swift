internal import Bytes
package import Model
package import Ports

/// One endpoint of a simulated TCP connection.
///
/// Legal transitions, as for a socket: connecting → open → finishing → closed, and from any state to closed. Data sent
/// during an event loop iteration is flushed at the end of that iteration. At most `windowBytes` are in flight or
/// unread by the peer, and the rest is queued here. Packets in one direction arrive in order, because each arrival
/// event takes the first packet of `inTransit`.
package final class SimulatedConnection: Connection, ProcessSocket, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The combined size of the kernel's send and receive buffers for one direction.
    static let windowBytes = 1 << 20
    /// The maximum size of a packet in bytes.
    static let packetBytes = 256 << 10

    let network: SimulatedNetwork
    let process: SimulatedProcess
    let options: SocketOptions
    package let remoteHost: String
    package let peer: String
    private let eventLoop: SimulatedLoop
    private(set) var number: UInt64 = 0
    /// The server port of the connection.
    package private(set) var port: UInt16 = 0
    private(set) var isAccepted = false
    var handler: (any ConnectionHandler)?
    private(set) var remote: SimulatedConnection?
    private(set) var phase: Phase

    // Outgoing.
    private var queue: [SharedBytes] = []
    package private(set) var unsentByteCount = 0
    private var hadToQueue = false
    private var isFlushPlanned = false
    private var inFlight = 0
    private var inTransit: [Packet] = []
    private var lastArrival = Instant.zero
    /// The period in which the peer receives a steady stream of bytes over a link with limited bandwidth.
    var throttledTransfer = Instant.zero..<Instant.zero
    private var suppressesCloseNotification = false
    /// The number of packets that cannot be delivered because the network link is cut.
    private var blockedPacketCount = 0

    // Incoming.
    private var inbox: [SharedBytes] = []
    private var peerHasEnded = false
    private var isReading = true
    private var isReadPlanned = false
    private var frameDecoder: FrameDecoder
    /// The API key of the most recent request. Set only on the server side.
    private(set) var lastRequestKey: Int16?
    private var lastActivity = Instant.zero

    init(
        _ network: SimulatedNetwork, _ process: SimulatedProcess, on eventLoop: SimulatedLoop,
        options: SocketOptions, remoteHost: String, peer: String, handler: (any ConnectionHandler)?
    ) {
        self.network = network
        self.process = process
        self.eventLoop = eventLoop
        self.options = options
        self.remoteHost = remoteHost
        self.peer = peer
        self.handler = handler
        phase = .connecting
        frameDecoder = FrameDecoder(options.framing)
        number = network.register(self)
        process.opened(self)
    }

    var time: VirtualTime { network.time }
    package var loop: any EventLoop { eventLoop }
    var isClosed: Bool { phase == .closed }
    /// True if the endpoint is closed and has no packets in flight to the peer.
    var isDone: Bool { isClosed && inTransit.isEmpty }

    func isBetween(_ a: String, _ b: String) -> Bool {
        (process.host == a && remoteHost == b) || (process.host == b && remoteHost == a)
    }

    /// True if the remote host is up and the link works in both directions.
    var isPeerReachable: Bool {
        network.isRunning(remoteHost) && !isPortCut
            && !network.isCut(from: process.host, to: remoteHost)
            && !network.isCut(from: remoteHost, to: process.host)
    }

    // MARK: Connecting

    func beginConnecting(to address: SimulatedNetwork.Address, until deadline: Instant) {
        port = address.port
        guard network.isKnown(address.host) else {
            return failLater(.unresolvable, "Name or service not known")
        }
        time.schedule(at: deadline) { [self] in
            guard phase == .connecting else { return }
            failLater(.timedOut, "Connection timed out")
        }
        let delay = network.quality(from: process.host, to: remoteHost)?.connectDelay ?? .zero
        guard delay > .zero else { return attemptConnect(at: address, retryAfter: .seconds(1)) }
        time.schedule(after: delay) { self.attemptConnect(at: address, retryAfter: .seconds(1)) }
    }

    private func attemptConnect(at address: SimulatedNetwork.Address, retryAfter backoff: Duration)
    {
        time.schedule(after: time.lag + network.packetDelay()) { [self] in
            guard phase == .connecting, process.isAlive else { return }
            guard isPeerReachable else {
                time.schedule(after: backoff) {
                    self.attemptConnect(at: address, retryAfter: backoff * 2)
                }
                return
            }
            guard let listener = network.listener(at: address) else {
                time.schedule(after: network.packetDelay()) { [self] in
                    guard phase == .connecting else { return }
                    failLater(.refused, "Connection refused")
                }
                return
            }
            let other = listener.acceptConnection(
                from: self, peer: "\(process.host):\(network.allocatePort())")
            remote = other
            other.transmit(.established)
            if network.shouldDuplicateConnection() { listener.acceptDuplicate(of: self) }
        }
    }

    /// Opens the server side of a duplicated connection attempt. The client has no matching socket, so its kernel
    /// resets the connection.
    func acceptedDuplicate() {
        phase = .open
        time.schedule(after: network.packetDelay() + network.packetDelay()) { [self] in
            guard process.isAlive, !isClosed else { return }
            finishLater(.failed(error(.reset, "Connection reset by peer")))
        }
    }

    /// Opens the server side of a connection that a listener accepted.
    func accepted(from client: SimulatedConnection) {
        remote = client
        port = client.port
        isAccepted = true
        phase = .open
    }

    /// Starts serving an accepted connection with the process's handler. A nil handler rejects the connection.
    func begin(_ handler: (any ConnectionHandler)?) {
        guard !isClosed else {
            handler.map { notifyClosed($0, .failed(error(.reset, "Connection reset by peer"))) }
            return
        }
        guard let handler else { return close(discarding: true) }
        self.handler = handler
        startIdleTimer()
        startKeepalive()
        readLater()
        if !queue.isEmpty || peerHasEnded { planFlush() }
    }

    // MARK: Sending

    package func send(_ pieces: [OutgoingChunk]) {
        guard phase == .connecting || phase == .open else { return }
        for piece in pieces {
            switch piece {
            case .bytes(let bytes):
                // Copy, because the sender may reuse its buffer and the receiver modifies batches in place.
                queue.append(bytes.detached())
                if !isAccepted { network.onRequestSent?(bytes, self) }
            case .file(let file, let offset, let count, let check):
                do throws(FileError) {
                    let bytes = try file.read(at: offset, count: count)
                    guard bytes.count == count else {
                        return finish(
                            .failed(
                                error(.failed, "\(file.path) is shorter than the region to send")))
                    }
                    // The simulator does not model the page cache, so it verifies every file region.
                    if let check, check.validPrefixLength(bytes) == nil {
                        return finish(.failed(error(.failed, "\(file.path) is corrupt")))
                    }
                    queue.append(bytes)
                } catch {
                    return finish(.failed(self.error(.failed, "\(error)")))
                }
            }
            unsentByteCount += piece.count
        }
        if phase == .open { planFlush() }
    }

    private func planFlush() {
        guard !isFlushPlanned else { return }
        isFlushPlanned = true
        if eventLoop.isCurrent {
            eventLoop.atEndOfIteration { self.flush() }
        } else {
            eventLoop.deliver { self.flush() }
        }
    }

    private func flush() {
        isFlushPlanned = false
        guard phase == .open || phase == .finishing else { return }
        while !queue.isEmpty, inFlight < Self.windowBytes {
            if queue.count == 1, let only = queue.first, only.count <= Self.packetBytes {
                queue.removeAll(keepingCapacity: true)
                unsentByteCount -= only.count
                inFlight += only.count
                transmit(.data(only))
                break
            }
            var packet = ByteWriter(capacity: Self.packetBytes)
            while let first = queue.first, packet.count < Self.packetBytes {
                let part = min(first.count, Self.packetBytes - packet.count)
                packet.bytes(first[0..<part])
                if part == first.count {
                    queue.removeFirst()
                } else {
                    queue[0] = first.suffix(from: part)
                }
            }
            unsentByteCount -= packet.count
            inFlight += packet.count
            transmit(.data(packet.finish()))
        }
        if peerHasEnded, inbox.isEmpty { return finish(.closedByPeer) }
        guard queue.isEmpty else {
            hadToQueue = true
            return
        }
        if phase == .finishing { return finish(.closedLocally) }
        if hadToQueue {
            hadToQueue = false
            handler?.drained(self)
        }
    }

    private func transmit(_ packet: Packet) {
        if case .data = packet { lastActivity = time.now }
        inTransit.append(packet)
        lastArrival = max(
            lastArrival + .nanoseconds(1),
            time.now + time.lag + network.packetDelay(from: process.host, to: remoteHost))
        if case .data(let bytes) = packet { lastArrival = throttle(bytes.count, from: lastArrival) }
        time.schedule(at: lastArrival) { self.arrive() }
    }

    /// Delays packets sent from now on so that none arrives before `instant`.
    package func delay(until instant: Instant) { lastArrival = max(lastArrival, instant) }

    /// Delivers the oldest in-flight packet to the peer, unless the link is cut or a host has no power.
    private func arrive() {
        guard !inTransit.isEmpty else { return }
        guard !network.isPoweredOff(process.host) else { return }
        guard !network.isCut(from: process.host, to: remoteHost), !isPortCut,
            !network.isPoweredOff(remoteHost)
        else {
            blockedPacketCount += 1
            if blockedPacketCount == 1 { scheduleRetransmissionTimeout() }
            return
        }
        let packet = inTransit.removeFirst()
        guard let remote, !remote.isClosed else { return sendReset() }
        remote.receive(packet)
    }

    /// Simulates the RST that the remote kernel sends for a connection that it does not know.
    private func sendReset() {
        guard !isClosed, !network.isCut(from: remoteHost, to: process.host) else { return }
        time.schedule(after: network.packetDelay()) {
            self.finishLater(.failed(self.error(.reset, "Connection reset by peer")))
        }
    }

    private func scheduleRetransmissionTimeout() {
        time.schedule(after: SimulatedNetwork.retransmissionLimit) { [self] in
            guard blockedPacketCount > 0, !isClosed else { return }
            finishLater(.failed(error(.timedOut, "Connection timed out")))
        }
    }

    /// Called when a link between the two hosts is restored. Delivers the blocked packets, or resets the connection
    /// with a probability of one in three.
    func linkHealed() {
        guard blockedPacketCount > 0 else { return }
        let count = blockedPacketCount
        blockedPacketCount = 0
        guard time.randomInt(0...2) > 0 else {
            inTransit = [.reset]
            time.schedule(after: network.packetDelay()) { self.arrive() }
            finishLater(.failed(error(.reset, "Connection reset by peer")))
            return
        }
        for _ in 0..<count {
            lastArrival = max(lastArrival + .nanoseconds(1), time.now + network.packetDelay())
            time.schedule(at: lastArrival) { self.arrive() }
        }
    }

    /// Closes this endpoint without notifying the peer, which leaves a half-open connection.
    package func closeSilently() {
        guard phase == .open || phase == .finishing, process.isAlive else { return }
        inTransit = []
        suppressesCloseNotification = true
        finishLater(.failed(error(.reset, "Connection reset by peer")))
    }

    /// Resets the connection after a short delay, because the remote host restarted and no longer knows it.
    func resetAfterPeerRestart() {
        guard phase == .open || phase == .finishing, remote?.process.isAlive != true else { return }
        time.schedule(after: network.packetDelay() + .milliseconds(time.randomInt(0...200))) {
            self.finishLater(.failed(self.error(.reset, "Connection reset by peer")))
        }
    }

    // MARK: Receiving

    private func receive(_ packet: Packet) {
        guard process.isAlive, phase != .closed else { return }
        switch packet {
        case .established:
            eventLoop.deliver {
                guard self.phase == .connecting else { return }
                self.phase = .open
                self.startIdleTimer()
                self.startKeepalive()
                self.handler?.connected(self)
                if !self.queue.isEmpty { self.planFlush() }
                self.readLater()
            }
        case .data(let bytes):
            time.trace.record(
                .arrival, number, UInt64(bytes.count), UInt64(bytes.crc32c(0..<bytes.count)),
                at: time.now)
            lastActivity = time.now
            inbox.append(bytes)
            readLater()
        case .end:
            peerHasEnded = true
            readLater()
        case .reset:
            finishLater(.failed(error(.reset, "Connection reset by peer")))
        }
    }

    package func setReading(_ isReading: Bool) {
        guard self.isReading != isReading else { return }
        self.isReading = isReading
        if isReading { readLater() }
    }

    private func readLater() {
        guard !isReadPlanned else { return }
        isReadPlanned = true
        eventLoop.deliver {
            self.isReadPlanned = false
            self.read()
        }
    }

    private func read() {
        guard handler != nil else { return }
        while phase == .open, isReading, !inbox.isEmpty {
            let bytes = inbox.removeFirst()
            remote?.acknowledged(bytes.count)
            do throws(FrameDecoder.InvalidLength) {
                let frames = try frameDecoder.decode(bytes)
                for frame in frames { notifyObserver(frame) }
                if !frames.isEmpty { handler?.received(frames, on: self) }
            } catch {
                return finish(.invalidFrame(length: error.length))
            }
        }
        if peerHasEnded, inbox.isEmpty, phase == .open { planFlush() }
    }

    private func notifyObserver(_ frame: SharedBytes) {
        guard let observer = network.observer else { return }
        if isAccepted {
            if frame.count >= 2 { lastRequestKey = frame.integer(at: 0) }
            guard let remote else { return }
            observer.requestArrived(
                frame, at: process.host, port: port, connection: remote.number)
        } else {
            observer.responseArrived(frame, from: remoteHost, port: port, connection: number)
        }
    }

    private func notifyObserverOfClose() {
        guard let observer = network.observer,
            let number = isAccepted ? remote?.number : self.number
        else {
            return
        }
        observer.connectionEnded(number)
    }

    private func acknowledged(_ count: Int) {
        inFlight -= count
        guard !queue.isEmpty, phase == .open || phase == .finishing else { return }
        time.schedule(after: network.packetDelay()) { self.planFlushFromOutside() }
    }

    private func planFlushFromOutside() {
        guard process.isAlive, !isClosed else { return }
        planFlush()
    }

    // MARK: Idle timeout

    private func startIdleTimer() {
        lastActivity = time.now
        guard let limit = options.idleTimeout else { return }
        watchIdleness(limit)
    }

    private func watchIdleness(_ limit: Duration) {
        time.schedule(at: lastActivity + limit) { [self] in
            guard process.isAlive, !isClosed else { return }
            guard lastActivity + limit > time.now else { return finishLater(.idle) }
            watchIdleness(limit)
        }
    }

    // MARK: Closing

    package func close(discarding: Bool) {
        switch phase {
        case .closed: return
        case .connecting: finish(.closedLocally)
        case .open, .finishing:
            if discarding || queue.isEmpty { return finish(.closedLocally) }
            phase = .finishing
            planFlush()
        }
    }

    private func error(_ kind: NetworkError.Kind, _ reason: String) -> NetworkError {
        NetworkError(kind, operation: "connection", address: peer, reason: reason)
    }

    func failLater(_ kind: NetworkError.Kind, _ reason: String) {
        finishLater(.failed(error(kind, reason)))
    }

    private func finishLater(_ reason: CloseReason) {
        eventLoop.deliver { self.finish(reason) }
    }

    /// Closes the endpoint and releases its buffers. Notifies the peer, and the handler at the end of this event loop
    /// iteration. Must run on the loop.
    private func finish(_ reason: CloseReason) {
        guard !isClosed else { return }
        let wasOpen = phase == .open || phase == .finishing
        phase = .closed
        process.closed(self)
        queue = []
        unsentByteCount = 0
        if wasOpen, !suppressesCloseNotification { transmit(inbox.isEmpty ? .end : .reset) }
        if wasOpen { notifyObserverOfClose() }
        inbox = []
        guard let handler else { return }
        self.handler = nil
        notifyClosed(handler, reason)
    }

    private func notifyClosed(_ handler: any ConnectionHandler, _ reason: CloseReason) {
        eventLoop.atEndOfIteration { handler.closed(self, reason) }
    }

    /// Drops the reference to the peer once nothing is left to send. The peer may still send to this endpoint.
    func releasePeer() { remote = nil }

    /// Closes the endpoint after its process ended. The kernel notifies the peer unless the host has lost power.
    func processEnded() {
        guard !isClosed else { return }
        let wasOpen = phase == .open || phase == .finishing
        phase = .closed
        queue = []
        handler?.processEnded()
        handler = nil
        if wasOpen, network.isRunning(process.host) {
            transmit(inbox.isEmpty ? .end : .reset)
            notifyObserverOfClose()
        }
        if !network.isRunning(process.host) { inTransit = [] }
        inbox = []
    }
}
