package import Bytes
internal import Model
internal import Ports
package import Wire

/// The simulated network: its hosts, listeners, connections and link faults.
///
/// A link is one direction between two hosts. A cut link delivers nothing, and sent packets wait as if the kernel were
/// retransmitting them. When the link is healed, each blocked connection randomly resumes or is reset. A connection
/// that is blocked for longer than `retransmissionLimit` times out at the sender.
public final class SimulatedNetwork: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// A one-way network link from one host to another.
    struct Link: Hashable {
        let from: String
        let to: String
    }

    /// The latency and packet loss of a link.
    public struct LinkQuality: Sendable {
        /// The latency added to each packet.
        public var extraDelay = Duration.zero
        /// The packet loss rate, as 1 in N. The simulated kernel retransmits lost packets. Zero disables packet loss.
        public var lossOneIn = 0
        /// The extra delay of each connection attempt, which simulates a slow name server and the TLS handshake.
        public var connectDelay = Duration.zero
        /// The bandwidth of each connection in bytes per second; 0 is unlimited.
        public var bytesPerSecond = 0

        public init(
            extraDelay: Duration = .zero, lossOneIn: Int = 0, connectDelay: Duration = .zero,
            bytesPerSecond: Int = 0
        ) {
            self.connectDelay = connectDelay
            self.bytesPerSecond = bytesPerSecond
            self.extraDelay = extraDelay
            self.lossOneIn = lossOneIn
        }
    }

    struct Address: Hashable, CustomStringConvertible {
        let host: String
        let port: UInt16
        var description: String { "\(host):\(port)" }
    }

    /// How long the kernel retransmits unacknowledged data before the connection times out.
    static let retransmissionLimit = Duration.seconds(15)
    /// The initial retransmission timeout.
    static let retransmission = Duration.milliseconds(200)

    package let time: VirtualTime
    private var hosts: Set<String> = []
    /// Hosts that have lost power. The set is almost always empty, which makes the common check fast.
    private var poweredOffHosts: Set<String> = []
    private var listeners: [Address: SimulatedListener] = [:]
    private var cuts: Set<Link> = []
    /// The ports to which the packets of a link are dropped, although the link itself works.
    private var portCuts: [Link: Set<UInt16>] = [:]
    private var qualities: [Link: LinkQuality] = [:]
    private var connections: [SimulatedConnection] = []
    private var nextConnection: UInt64 = 0
    private var nextPort: UInt16 = 30_000
    /// The range of packet latencies in microseconds. One packet in fifty takes ten times as long.
    public var delay = 30...400
    /// The rate, as 1 in N, at which a connection attempt reaches the listener twice. Zero disables duplication.
    public var duplicateConnectionOneIn = 0

    public init(time: VirtualTime) { self.time = time }

    /// An observer of every frame that arrives.
    package var observer: (any NetworkObserver)?
    /// Called with the bytes that the client side of a connection sends, before they are transmitted.
    package var onRequestSent: ((SharedBytes, SimulatedConnection) -> Void)?

    // MARK: Links

    func packetDelay() -> Duration {
        let length = time.microseconds(delay)
        return time.randomInt(0...49) == 0 ? length * 10 : length
    }

    /// Returns a random packet latency for a link, including its extra delay and any retransmissions.
    func packetDelay(from: String, to: String) -> Duration {
        var length = packetDelay()
        guard !qualities.isEmpty, let quality = qualities[Link(from: from, to: to)] else {
            return length
        }
        length += quality.extraDelay
        var backoff = Self.retransmission
        while quality.lossOneIn > 0, backoff < Self.retransmissionLimit,
            time.randomInt(1...quality.lossOneIn) == 1
        {
            length += backoff
            backoff = backoff * 2
        }
        return length
    }

    /// Returns the latency and packet loss of the link between two hosts, or nil if the link is not degraded.
    func quality(from: String, to: String) -> LinkQuality? {
        qualities.isEmpty ? nil : qualities[Link(from: from, to: to)]
    }

    /// Makes a link slow or lossy until `healAll` is called.
    public func degrade(from: String, to: String, _ quality: LinkQuality) {
        qualities[Link(from: from, to: to)] = quality
    }

    /// Closes the `host` endpoint of every connection to `other` without notifying the peer, as when a firewall drops
    /// its connection state. The peer notices when it next uses the connection.
    public func breakSilently(at host: String, to other: String) {
        for connection in connections
        where connection.process.host == host && connection.remoteHost == other {
            connection.closeSilently()
        }
    }

    /// Delays one random connection from `host` to `other` by `length`, as if it were retransmitting. The other
    /// connections are unaffected, so their messages overtake the delayed ones.
    public func delayOne(from host: String, to other: String, by length: Duration) {
        let candidates = connections(from: host, to: other)
        guard !candidates.isEmpty else { return }
        candidates[time.randomInt(0...candidates.count - 1)].delay(until: time.now + length)
    }

    /// Delays the responses on all connections that `other` has opened to `port` on `host`. Connections opened later
    /// are unaffected.
    ///
    /// - Parameter key: If set, only connections whose most recent request has this API key are delayed.
    package func delayAll(
        from host: String, to other: String, port: UInt16, respondingTo key: ApiKey? = nil,
        by length: Duration
    ) {
        for connection in connections(from: host, to: other)
        where connection.isAccepted && connection.port == port
            && (key == nil || connection.lastRequestKey == key?.rawValue)
        {
            connection.delay(until: time.now + length)
        }
    }

    private func connections(from host: String, to other: String) -> [SimulatedConnection] {
        connections.filter { $0.process.host == host && $0.remoteHost == other && !$0.isClosed }
    }

    /// Returns true if all packets from `from` to `to` are blocked.
    public func isCut(from: String, to: String) -> Bool {
        !cuts.isEmpty && cuts.contains(Link(from: from, to: to))
    }

    /// Blocks all packets from `from` to `to`.
    public func cut(from: String, to: String) { cuts.insert(Link(from: from, to: to)) }

    /// Drops the packets from `from` to `port` on `to` until `healAll` is called, as a firewall rule does. Connections
    /// to other ports, and connections in the opposite direction, are unaffected.
    public func cut(from: String, to: String, port: UInt16) {
        portCuts[Link(from: from, to: to), default: []].insert(port)
    }

    func isCut(from: String, to: String, port: UInt16) -> Bool {
        !portCuts.isEmpty && portCuts[Link(from: from, to: to)]?.contains(port) == true
    }

    /// Restores all cut and degraded links.
    public func healAll() {
        portCuts = [:]
        cuts = []
        qualities = [:]
        removeClosedConnections()
        for connection in connections { connection.linkHealed() }
    }

    /// Restores the cut links between two hosts in both directions.
    public func heal(_ a: String, _ b: String) {
        cuts.remove(Link(from: a, to: b))
        cuts.remove(Link(from: b, to: a))
        removeClosedConnections()
        for connection in connections where connection.isBetween(a, b) { connection.linkHealed() }
    }

    private func removeClosedConnections() {
        for connection in connections where connection.isDone { connection.releasePeer() }
        connections.removeAll { $0.isDone }
    }

    /// Releases all connections, listeners and hooks at the end of the simulation.
    package func end() {
        for connection in connections { connection.releasePeer() }
        connections = []
        listeners = [:]
        observer = nil
        onRequestSent = nil
    }

    // MARK: Hosts

    func isRunning(_ host: String) -> Bool { hosts.contains(host) }
    /// Returns whether the host has lost power and has not been started again.
    func isPoweredOff(_ host: String) -> Bool {
        !poweredOffHosts.isEmpty && poweredOffHosts.contains(host)
    }
    func isKnown(_ host: String) -> Bool { host.hasPrefix("10.") }

    /// Powers the host on. Its peers' stale connections are reset shortly afterwards, whereas real TCP would reset them
    /// on their next use.
    public func hostStarted(_ host: String) {
        hosts.insert(host)
        poweredOffHosts.remove(host)
        for connection in connections where connection.remoteHost == host {
            connection.resetAfterPeerRestart()
        }
    }

    /// Powers the host off. It sends no more packets, not even a FIN or RST.
    public func hostStopped(_ host: String) {
        hosts.remove(host)
        poweredOffHosts.insert(host)
    }

    // MARK: Connections

    func register(_ connection: SimulatedConnection) -> UInt64 {
        if connections.count > 256 { removeClosedConnections() }
        connections.append(connection)
        nextConnection += 1
        return nextConnection
    }

    func shouldDuplicateConnection() -> Bool {
        duplicateConnectionOneIn > 0 && time.randomInt(1...duplicateConnectionOneIn) == 1
    }

    func allocatePort() -> UInt16 {
        nextPort = nextPort == 60_000 ? 30_000 : nextPort + 1
        return nextPort
    }

    func listener(at address: Address) -> SimulatedListener? {
        let listener = listeners[address] ?? listeners[Address(host: "", port: address.port)]
        return listener?.isListening == true ? listener : nil
    }

    func add(_ listener: SimulatedListener, at address: Address) -> Bool {
        guard listeners[address] == nil else { return false }
        listeners[address] = listener
        return true
    }

    func remove(_ listener: SimulatedListener, at address: Address) {
        if listeners[address] === listener { listeners[address] = nil }
    }
}

/// An observer that sees each frame after it arrives and before the receiver handles it.
package protocol NetworkObserver: AnyObject {
    /// Called when a request arrives at `host`. `connection` is the number of the client's endpoint.
    func requestArrived(_ frame: SharedBytes, at host: String, port: UInt16, connection: UInt64)
    /// Called when a response from `host` arrives at a client.
    func responseArrived(_ frame: SharedBytes, from host: String, port: UInt16, connection: UInt64)
    /// Called when an endpoint of the connection closes on a host that still has power.
    func connectionEnded(_ connection: UInt64)
}
