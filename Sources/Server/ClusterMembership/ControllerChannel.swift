internal import Bytes
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// The channel for this node's requests to the active controller, like Kafka's `NodeToControllerChannelManager`. Use
/// the channel on only one event loop.
///
/// The channel queues requests while the active controller is unknown, and sends each request only once. A request
/// fails if the connection breaks or the controller changes. In that case, the controller may or may not have handled
/// the request, and the caller decides whether to retry.
final class ControllerChannel {
    /// The maximum number of requests that can wait for a controller to become known.
    static let waitingMax = 1_000

    private let loop: any EventLoop
    private let transport: any Transport
    private let security: PeerSecurity
    private let clientID: Identifier
    /// The last known active controller, or nil while the quorum has no leader.
    private(set) var controller: (id: BrokerID, endpoint: Endpoint)?
    private var connection: PeerConnection?
    /// The connection to the previous controller while the quorum has no leader. It carries no new requests.
    private var previousConnection: PeerConnection?
    private var waiting: [QueuedRequest] = []
    /// Called when the connection to the controller broke.
    var disconnected: ((CloseReason) -> Void)?
    /// Called with the controller's supported API versions after version negotiation.
    var negotiated: ((PeerAPIVersions) -> Void)?

    private struct QueuedRequest {
        let timer: TimerID
        let id: UInt64
        let start: () -> Void
        let fail: () -> Void
    }
    private var nextID: UInt64 = 0

    init(
        clientID: Identifier, loop: any EventLoop, transport: any Transport, security: PeerSecurity
    ) {
        self.security = security
        self.clientID = clientID
        self.loop = loop
        self.transport = transport
    }

    /// Switches to a new quorum leader, or to none, and sends the requests that waited for a controller.
    ///
    /// - Parameter awaitsResponses: If true, the requests in flight fail only when the next leader is known. A leader
    ///   that removes itself from the quorum resigns right after its response, and a retry would get VOTER_NOT_FOUND.
    func controllerChanged(to id: BrokerID?, _ endpoint: Endpoint?, awaitsResponses: Bool = false) {
        let next = id.flatMap { id in endpoint.map { (id: id, endpoint: $0) } }
        if let next, let controller, next.id == controller.id, next.endpoint == controller.endpoint
        {
            return
        }
        controller = next
        connection?.disconnected = nil
        previousConnection = connection ?? previousConnection
        connection = nil
        if next != nil || !awaitsResponses { previousConnection.take()?.close() }
        guard next != nil else { return }
        let ready = waiting
        waiting = []
        for request in ready {
            loop.cancelTimer(request.timer)
            request.start()
        }
    }

    /// Sends `request` to the active controller, in the newest of `versions` that it offers; `completion` runs
    /// once, on this loop.
    ///
    /// - Parameter discoveryTimeout: How long the request waits for a controller to become known. Defaults to
    ///   `timeout`.
    func send<Request: RequestMessage>(
        _ request: Request, versions: ClosedRange<Int16>, timeout: Duration,
        discoveryTimeout: Duration? = nil,
        completion: @escaping (Result<Request.Response, PeerError>) -> Void
    ) {
        guard let connection = currentConnection() else {
            wait(discoveryTimeout ?? timeout) { [weak self] in
                self?.send(request, versions: versions, timeout: timeout, completion: completion)
            } fail: {
                completion(.failure(.timedOut))
            }
            return
        }
        connection.send(request, versions: versions, timeout: timeout, completion: completion)
    }

    private func wait(
        _ timeout: Duration, start: @escaping () -> Void, fail: @escaping () -> Void
    ) {
        guard waiting.count < Self.waitingMax else {
            fail()
            return
        }
        let id = nextID
        nextID += 1
        let timer = loop.scheduleTimer(at: loop.now + timeout) { [weak self] in self?.expired(id) }
        waiting.append(QueuedRequest(timer: timer, id: id, start: start, fail: fail))
    }

    private func expired(_ id: UInt64) {
        guard let position = waiting.firstIndex(where: { $0.id == id }) else { return }
        waiting.remove(at: position).fail()
    }

    private func currentConnection() -> PeerConnection? {
        if let connection { return connection }
        guard let controller else { return nil }
        let newConnection = PeerConnection(
            host: controller.endpoint.host, port: controller.endpoint.port, clientID: clientID,
            loop: loop, transport: transport, security: security.withExpectedNodeID(controller.id))
        newConnection.disconnected = { [weak self] reason in self?.disconnected?(reason) }
        newConnection.negotiated = { [weak self] versions in self?.negotiated?(versions) }
        connection = newConnection
        return newConnection
    }

    func close() {
        controllerChanged(to: nil, nil)
        let left = waiting
        waiting = []
        for request in left {
            loop.cancelTimer(request.timer)
            request.fail()
        }
    }
}
