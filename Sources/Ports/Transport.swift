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
        /// There is no encrypted stream: the other end speaks no TLS, or one of the two does not believe the other.
        case insecure
        case failed
    }

    public let kind: Kind
    public let operation: String
    /// `host:port`.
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

/// Why a connection ended.
public enum CloseReason: Hashable, Sendable {
    /// The peer closed in order.
    case closedByPeer
    /// The connection broke: reset, host unreachable, connect failed.
    case failed(NetworkError)
    /// This side called `close`.
    case closedLocally
    /// A frame's length was negative or above the limit.
    case invalidFrame(length: Int64)
    /// Nothing moved for the connection's idle limit.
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

/// How the byte stream is cut.
public enum Framing: Hashable, Sendable {
    /// Kafka's: int32 length, then that many bytes; longer than `limit` closes the connection.
    case lengthPrefixed(limit: Int)
    /// No cutting: whatever one read brought.
    case none

    /// A frame of more bytes is told of when it begins.
    public static let largeMin = 16 << 10
}

/// Looks at bytes that come from a disk before they are sent. They begin where a unit of the file begins.
public struct PieceCheck: Sendable {
    /// How many bytes at the beginning are whole units, all of them right; nil for damage, of which the maker of
    /// the check is told by itself. Runs on any thread.
    public let wholeBytes: @Sendable (SharedBytes) -> Int?

    public init(_ wholeBytes: @escaping @Sendable (SharedBytes) -> Int?) {
        self.wholeBytes = wholeBytes
    }
}

/// One piece of an answer.
public enum OutgoingPiece: Sendable {
    case bytes(SharedBytes)
    /// `count` bytes of a file from `offset`, sent without passing through this process where that can be. What
    /// has to come from the disk is looked at by `check` first, if there is one.
    case file(any File, offset: Int64, count: Int, check: PieceCheck? = nil)

    /// Length on the wire.
    public var count: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .file(_, _, let count, _): count
        }
    }
}

/// A byte stream to a peer. It lives on one loop, and is used only there.
public protocol Connection: AnyObject {
    /// The peer's `address:port`.
    var peer: String { get }
    /// The loop the connection lives on.
    var loop: any Loop { get }
    /// The subject of the certificate that the peer of an encrypted stream has shown and that is believed, as Java's
    /// X500Principal writes it (RFC 2253): `CN=ann,O=Example`. Known before the first frame is received.
    var peerSubject: String? { get }
    /// Bytes given to `send` that the kernel has not taken yet.
    var unsentByteCount: Int { get }
    /// Returns when bytes last arrived from the peer, including those of an incomplete frame, or nil if unknown.
    /// May cost a system call, so callers use it only when a timeout expires.
    func lastReceiveTime() -> Instant?
    /// Queues `pieces` in order; they leave with everything else of this turn in as few system calls as
    /// can be. With length-prefixed framing the caller includes the length. Ignored once closed.
    func send(_ pieces: [OutgoingPiece])
    /// Stops or resumes reading: back-pressure to the peer.
    func setReading(_ isReading: Bool)
    /// From the next frame on, a longer one closes the connection. With length-prefixed framing only.
    func setFrameLimit(_ limit: Int)
    /// Has the stream go on on another loop: `makeHandler` runs there, and its handler hears `frames` first. This
    /// connection is over, and its handler hears nothing more, not even that. False, and nothing has changed, where it
    /// cannot be: something is on its way out, or half received.
    func move(
        to loop: any Loop, hearing frames: [SharedBytes],
        _ makeHandler: @escaping @Sendable (any Connection) -> any ConnectionHandler
    ) -> Bool
    /// Closes after what is queued has left, or at once with `discarding`. The handler's `closed` is called
    /// later, on the loop.
    func close(discarding: Bool)
}

extension Connection {
    public var peerSubject: String? { nil }
    /// By default a connection does not track partial frames.
    public func lastReceiveTime() -> Instant? { nil }
    /// Where peers are known, the limit of the socket's options does.
    public func setFrameLimit(_ limit: Int) {}

    /// Connections of other worlds stay where they are.
    public func move(
        to loop: any Loop, hearing frames: [SharedBytes],
        _ makeHandler: @escaping @Sendable (any Connection) -> any ConnectionHandler
    ) -> Bool { false }
}

/// What happens on a connection, always on its loop.
public protocol ConnectionHandler: AnyObject {
    /// An outgoing connection stands. Not called for accepted ones.
    func connected(_ connection: any Connection)
    /// Frames arrived, in order, without their length. They are slices of the read buffer: keep a
    /// `detached()` copy of small ones held for long.
    func received(_ frames: [SharedBytes], on connection: any Connection)
    /// A frame longer than `Framing.largeMin` has begun and is not all here. Nothing more of it is read while the
    /// connection is not.
    func began(frameOf byteCount: Int, on connection: any Connection)
    /// Everything queued has been taken by the kernel, after `send` had to queue.
    func drained(_ connection: any Connection)
    /// The end; nothing follows. Called once, for failed outgoing attempts too.
    func closed(_ connection: any Connection, _ reason: CloseReason)
    /// The process has ended without a word, in a world that goes on: only what leads back to the handler is to be let
    /// go.
    func processEnded()
}

extension ConnectionHandler {
    public func processEnded() {}
    public func began(frameOf byteCount: Int, on connection: any Connection) {}
}

/// Options of a listening or connecting socket. Zero or nil leaves the kernel's choice.
public struct SocketOptions: Sendable {
    public var framing: Framing
    /// Streams are encrypted by TLS, with what this has in force when they begin; nil for plaintext.
    public var tls: (any TLSContext)?
    public var sendBufferBytes: Int
    public var receiveBufferBytes: Int
    public var backlog: Int
    /// Closes a connection on which nothing moved for so long.
    public var idleLimit: Duration?
    /// Has the kernel ask the other one, each second in which nothing comes, whether the connection is still
    /// there, and closes one whose other end does not know it, or says nothing for so long. A process that is
    /// slow, or stopped, has a kernel that answers.
    public var silenceLimit: Duration?
    /// Limit of an outgoing attempt, with the handshake of an encrypted stream; an accepted one has as long for that.
    public var connectTimeout: Duration
    /// From when on a listener closes new connections at once; nil: it takes descriptors to the last.
    public var refusesFrom: DescriptorSupply?
    /// While this closure returns true, a listener accepts connections until `DescriptorSupply.noneForConnections`,
    /// regardless of `refusesFrom`. Runs on the listener's first loop.
    public var usesDescriptorReserve: (@Sendable () -> Bool)?
    /// Called on the listener's first loop for each connection that is closed for lack of descriptors.
    public var connectionRejected: (@Sendable () -> Void)?
    /// Whether a listener on `0.0.0.0` or `::` accepts both IPv4 and IPv6, as a Java server socket does.
    public var wildcardIsDualStack = true

    public init(
        framing: Framing, tls: (any TLSContext)? = nil, sendBufferBytes: Int = 0,
        receiveBufferBytes: Int = 0, backlog: Int = 128, idleLimit: Duration? = nil,
        silenceLimit: Duration? = nil, connectTimeout: Duration = .seconds(10),
        refusesFrom: DescriptorSupply? = nil
    ) {
        self.framing = framing
        self.tls = tls
        self.sendBufferBytes = sendBufferBytes
        self.receiveBufferBytes = receiveBufferBytes
        self.backlog = backlog
        self.idleLimit = idleLimit
        self.silenceLimit = silenceLimit
        self.connectTimeout = connectTimeout
        self.refusesFrom = refusesFrom
    }
}

/// A listening socket.
public protocol Listener: AnyObject, Sendable {
    /// The port in force (the one chosen, if 0 was asked for).
    var port: UInt16 { get }
    func close()
}

/// The network.
public protocol Transport: AnyObject, Sendable {
    /// Listens on `host:port` (empty host: all addresses; port 0: any). Accepted connections are spread over
    /// `loops`; `accept` runs on the connection's loop and answers with its handler, or nil to refuse it.
    func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any Loop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener

    /// Begins to connect; the outcome reaches `handler` on `loop`, on which the call must be made. Names
    /// are resolved anew each time, without blocking the loop.
    func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any Loop,
        handler: any ConnectionHandler
    ) -> any Connection

    /// Reads keys and certificates for encrypted streams; may wait for a disk.
    func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext

    /// Resolves a host name or address literal to addresses in the format of `Connection.peer`, without the port.
    /// Blocks while the name server responds.
    func addresses(of host: String) throws(NetworkError) -> [String]

    /// How scarce descriptors are for new connections.
    var descriptorSupply: DescriptorSupply { get }
}

extension Transport {
    /// In a network without a resolver, each name is its own address.
    public func addresses(of host: String) throws(NetworkError) -> [String] { [host] }

    /// A network without descriptors never runs short of them.
    public var descriptorSupply: DescriptorSupply { .ample }
}
