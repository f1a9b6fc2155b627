public import Bytes
public import Model

/// A failed network operation.
public struct NetworkError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        case addressInUse
        case addressNotAvailable
        case notPermitted
        case refused
        case reset
        case timedOut
        case unresolvable
        /// The TLS handshake failed: the peer does not use TLS, or one side does not trust the other's certificate.
        case insecure
        case failed
    }

    public let kind: Kind
    public let operation: String
    /// The address of the failed operation, as `host:port`.
    public let address: String
    public let reason: String

    public init(_ kind: Kind, operation: String, address: String, reason: String) {
        self.kind = kind
        self.operation = operation
        self.address = address
        self.reason = reason
    }

    public var description: String { "\(operation) \(address): \(reason)" }
}

/// The reason why a connection was closed.
public enum CloseReason: Hashable, Sendable {
    /// The peer closed the connection normally.
    case closedByPeer
    /// The connection broke: reset, host unreachable, connect failed.
    case failed(NetworkError)
    /// The connection was closed locally with `close`.
    case closedLocally
    /// A frame's length was negative or above the limit.
    case invalidFrame(length: Int64)
    /// The connection had no traffic for its idle timeout.
    case idle
}

extension CloseReason: CustomStringConvertible {
    public var description: String {
        switch self {
        case .closedByPeer: "the peer closed the connection"
        case .failed(let error): error.description
        case .closedLocally: "the connection was closed locally"
        case .invalidFrame(let length): "the peer sent an invalid frame length of \(length)"
        case .idle: "the connection was idle for too long"
        }
    }
}

/// The way in which the byte stream is split into frames.
public enum Framing: Hashable, Sendable {
    /// Kafka's framing: an int32 length followed by that many bytes. A frame longer than `limit` closes the connection.
    case lengthPrefixed(limit: Int)
    /// No framing: the bytes of each read are delivered as they arrive.
    case none

    /// The frame size in bytes above which `ConnectionHandler.frameStarted` is called before the frame is complete.
    public static let largeFrameThreshold = 16 << 10
}

/// An integrity check that runs on file data read from disk before the data is sent to a socket. The data must start at
/// the beginning of a verifiable unit, such as a record batch.
public struct FileRegionVerifier: Sendable {
    /// Returns how many leading bytes form complete, valid units (such as record batches), or nil if the data is
    /// corrupt. The closure is responsible for reporting corruption, and may run on any thread.
    public let validPrefixLength: @Sendable (SharedBytes) -> Int?

    public init(_ validPrefixLength: @escaping @Sendable (SharedBytes) -> Int?) {
        self.validPrefixLength = validPrefixLength
    }
}

/// One chunk of an outgoing message: bytes in memory or a region of a file.
public enum OutgoingChunk: Sendable {
    case bytes(SharedBytes)
    /// `count` bytes of a file at `offset`, sent zero-copy if possible. If `check` is set, it first verifies any data
    /// that has to be read from disk.
    case file(any File, offset: Int64, count: Int, check: FileRegionVerifier? = nil)

    /// The number of bytes that this chunk sends.
    public var count: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .file(_, _, let count, _): count
        }
    }
}

/// A byte stream to a peer. It is confined to one event loop.
public protocol Connection: AnyObject {
    /// The peer's `address:port`.
    var peer: String { get }
    /// The event loop that owns the connection.
    var loop: any EventLoop { get }
    /// The subject of the peer's verified TLS certificate, in the format of Java's X500Principal (RFC 2253):
    /// `CN=ann,O=Example`. It is available before the first frame is received.
    var peerSubject: String? { get }
    /// The number of bytes queued by `send` that have not been written to the socket yet.
    var unsentByteCount: Int { get }
    /// Returns when bytes last arrived from the peer, including those of an incomplete frame, or nil if unknown.
    /// May cost a system call, so callers use it only when a timeout expires.
    func lastReceiveTime() -> Instant?
    /// Queues the chunks for sending, in order. All data queued in one event loop iteration is written in as few system
    /// calls as possible. With length-prefixed framing, the caller includes the length. Does nothing after the
    /// connection is closed.
    func send(_ pieces: [OutgoingChunk])
    /// Pauses or resumes reading from the socket, to apply backpressure to the peer.
    func setReading(_ isReading: Bool)
    /// Sets the maximum frame size, starting with the next frame. A longer frame closes the connection. Applies only to
    /// length-prefixed framing.
    func setFrameLimit(_ limit: Int)
    /// Moves the connection to another event loop. `makeHandler` runs on that loop, and the new handler first receives
    /// `frames`. This connection object becomes invalid, and its handler gets no further calls, not even `closed`.
    ///
    /// Returns false, and changes nothing, if data is still queued for sending or a frame is partly received.
    func move(
        to loop: any EventLoop, replaying frames: [SharedBytes],
        _ makeHandler: @escaping @Sendable (any Connection) -> any ConnectionHandler
    ) -> Bool
    /// Closes the connection after the queued data is sent, or immediately with `discarding`. The handler's `closed` is
    /// called later, on the loop.
    func close(discarding: Bool)
}

extension Connection {
    public var peerSubject: String? { nil }
    /// Returns nil by default, for connections that do not track when bytes last arrived.
    public func lastReceiveTime() -> Instant? { nil }
    /// Does nothing by default. For trusted peers, the limit in the socket options is sufficient.
    public func setFrameLimit(_ limit: Int) {}

    /// Returns false by default: simulated connections do not move between loops.
    public func move(
        to loop: any EventLoop, replaying frames: [SharedBytes],
        _ makeHandler: @escaping @Sendable (any Connection) -> any ConnectionHandler
    ) -> Bool { false }
}

/// The receiver of a connection's events. All methods are called on the connection's loop.
public protocol ConnectionHandler: AnyObject {
    /// Called when an outgoing connection is established. Not called for accepted connections.
    func connected(_ connection: any Connection)
    /// Called with the received frames, in order and without their length prefix. The frames are slices of the read
    /// buffer, so use `detached()` to retain a small one for long.
    func received(_ frames: [SharedBytes], on connection: any Connection)
    /// Called when a frame longer than `Framing.largeFrameThreshold` has started to arrive but is incomplete. The
    /// handler can call `setReading` to pause reading the rest of the frame.
    func frameStarted(frameOf byteCount: Int, on connection: any Connection)
    /// Called when all data queued by `send` has been written to the socket.
    func drained(_ connection: any Connection)
    /// Called exactly once, as the last event. It is also called when a connection attempt fails.
    func closed(_ connection: any Connection, _ reason: CloseReason)
    /// Called when a simulated process is killed while the simulation continues. The handler must only break its
    /// reference cycles.
    func processEnded()
}

extension ConnectionHandler {
    public func processEnded() {}
    public func frameStarted(frameOf byteCount: Int, on connection: any Connection) {}
}

/// The decision whether another server takes over an accepted connection. See `SocketOptions.handOff`.
public enum HandOffDecision: Hashable, Sendable {
    /// The listener's own handler receives the connection's bytes.
    case keep
    /// The bytes that have arrived do not identify the server yet.
    case needMoreBytes
    /// The other server has duplicated the socket. The listener closes its own descriptor.
    case handedOff

    /// The maximum number of bytes on which a decision is based.
    public static let prefixBytesMax = 32
}

/// Determines when a listener starts to accept connections. While the listener has only bound its port, the kernel
/// refuses connections to that port.
public enum ListenMode: Sendable {
    case immediate
    /// The listener accepts connections only after a call to `Listener.startListening`.
    case deferred
    /// The listener only reserves the port, and never accepts connections. The kernel does not assign a reserved port
    /// as an ephemeral port, but another listener may still bind that port explicitly.
    case reservation
}

/// The options of a listening or connecting socket. Zero or nil selects the kernel's default.
public struct SocketOptions: Sendable {
    public var framing: Framing
    /// The TLS context, or nil for plaintext. Each connection uses the settings in effect when it starts.
    public var tls: (any TLSContext)?
    public var sendBufferBytes: Int
    public var receiveBufferBytes: Int
    public var backlog: Int
    /// The idle timeout, after which a connection without traffic is closed.
    public var idleTimeout: Duration?
    /// The TCP keepalive timeout. The kernel probes an idle connection every second, and closes it if the peer resets
    /// it or does not respond for this long. A slow or stopped peer process is not affected, because its kernel still
    /// responds.
    public var keepaliveTimeout: Duration?
    /// The timeout for an outgoing connection, including the TLS handshake. It also limits the handshake of an accepted
    /// connection.
    public var connectTimeout: Duration
    /// The file descriptor pressure at which a listener closes new connections immediately. Nil means that it never
    /// does.
    public var rejectionThreshold: FileDescriptorPressure?
    /// Returns whether the listener may use reserved file descriptors. If so, it ignores `rejectionThreshold` and
    /// accepts connections until the pressure reaches `FileDescriptorPressure.rejectingAllConnections`. Runs on the
    /// listener's first event loop.
    public var usesDescriptorReserve: (@Sendable () -> Bool)?
    /// Called on the listener's first loop for each connection that is closed for lack of descriptors.
    public var connectionRejected: (@Sendable () -> Void)?
    /// Called on the listener's first loop after each accepted connection. Returns how long the listener must wait
    /// before it accepts the next one. Simulated listeners do not call it.
    public var acceptDelay: (@Sendable () -> Duration)?
    /// Whether a listener on `0.0.0.0` or `::` accepts both IPv4 and IPv6, as a Java server socket does.
    public var wildcardIsDualStack = true
    public var listenMode = ListenMode.immediate
    /// Lets two servers share a plaintext port. The function receives the first bytes of an accepted connection, which
    /// remain unread, and its socket descriptor. It runs on the connection's loop. Simulated listeners do not call it.
    public var handOff: (@Sendable (_ prefix: [UInt8], _ descriptor: Int32) -> HandOffDecision)?

    public init(
        framing: Framing, tls: (any TLSContext)? = nil, sendBufferBytes: Int = 0,
        receiveBufferBytes: Int = 0, backlog: Int = 128, idleTimeout: Duration? = nil,
        keepaliveTimeout: Duration? = nil, connectTimeout: Duration = .seconds(10),
        rejectionThreshold: FileDescriptorPressure? = nil
    ) {
        self.framing = framing
        self.tls = tls
        self.sendBufferBytes = sendBufferBytes
        self.receiveBufferBytes = receiveBufferBytes
        self.backlog = backlog
        self.idleTimeout = idleTimeout
        self.keepaliveTimeout = keepaliveTimeout
        self.connectTimeout = connectTimeout
        self.rejectionThreshold = rejectionThreshold
    }
}

/// A listening socket.
public protocol Listener: AnyObject, Sendable {
    /// The bound port. If port 0 was requested, this is the port that the kernel chose.
    var port: UInt16 { get }
    /// Starts to listen on a socket that was created with `ListenMode.deferred`. The kernel accepts connections as soon
    /// as this method returns. Does nothing for any other listener, or if the listener is closed.
    ///
    /// This method can be called from any thread.
    func startListening() throws(NetworkError)
    func close()
}

/// The network abstraction, which creates listeners and outgoing connections.
public protocol Transport: AnyObject, Sendable {
    /// Listens on `host:port`. An empty host binds all addresses, and port 0 selects a free port. Accepted connections
    /// are distributed over `loops`. `accept` runs on the connection's loop and returns its handler, or nil to reject
    /// it.
    func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any EventLoop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener

    /// Starts to connect, and reports the result to `handler` on `loop`. Call it on `loop`. Host names are resolved for
    /// every attempt, without blocking the loop.
    func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any EventLoop,
        handler: any ConnectionHandler
    ) -> any Connection

    /// Creates a TLS context by loading its keys and certificates. May block on disk I/O.
    func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext

    /// Resolves a host name or address literal to addresses in the format of `Connection.peer`, without the port.
    /// Blocks while the name server responds.
    func addresses(of host: String) throws(NetworkError) -> [String]

    /// The current file descriptor pressure, which determines whether new connections are accepted.
    var descriptorPressure: FileDescriptorPressure { get }
}

extension Transport {
    /// Returns `host` itself by default, for transports without DNS resolution.
    public func addresses(of host: String) throws(NetworkError) -> [String] { [host] }

    /// The file descriptor pressure. It defaults to `ample`, for transports that use no file descriptors.
    public var descriptorPressure: FileDescriptorPressure { .ample }
}
