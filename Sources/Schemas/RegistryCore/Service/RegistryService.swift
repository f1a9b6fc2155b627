internal import Bytes
public import ClientRuntime
public import HTTP
internal import Model
public import Ports
internal import Synchronization
public import Telemetry

/// One instance of the schema registry. It is confined to one event loop, and connects to the cluster on first use.
///
/// A request is authenticated, waits until the store is up to date, and is then evaluated. A request that must write
/// records is queued if this instance is the writer, and is otherwise forwarded to the writer.
public final class RegistryService {
    /// Runs work on another thread, so that it does not delay look-ups. Returns false if too much work is pending.
    public typealias Offload = (@escaping @Sendable () -> Void) -> Bool

    /// How long a read request waits for the store to catch up before it is served from possibly outdated data.
    private static let staleReadDelay = Duration.seconds(2)

    let configuration: RegistryServiceConfiguration
    let store: SharedSchemaStore
    let runtime: ClientRuntime
    let http: any HTTPTransport
    let log: Log
    private let audit: AuditLog
    private let authenticator: BasicAuthenticator
    private let metrics: Metrics
    private let offload: Offload
    private let subjectCount: Gauge
    private var responseCounts: [Int: Counter] = [:]
    private var countedRevision = 0
    lazy var topicReader = SchemasTopicReader(
        configuration, store: store, runtime: runtime, log: log, metrics: metrics)
    lazy var appender = FencedBatchProducer(configuration, runtime: runtime)
    private lazy var users = ClusterUserAuthenticator(
        logins: configuration.logins, runtime: runtime)
    /// This instance's membership in the election group, or nil until the instance first needs a writer.
    private(set) var election: ElectionDriver?
    var fence = WriterFence()
    /// The requests that wait for this instance to write their records. The first request is in progress.
    var writeQueue: [(request: PendingRequest, change: PendingWrite)] = []

    public init(
        _ configuration: RegistryServiceConfiguration, store: SharedSchemaStore,
        runtime: ClientRuntime,
        http: any HTTPTransport, telemetry: (log: Log, metrics: Metrics), offload: @escaping Offload
    ) {
        (self.configuration, self.store, self.runtime, self.http) = (
            configuration, store, runtime, http
        )
        (log, metrics, self.offload) = (telemetry.log, telemetry.metrics, offload)
        audit = Self.auditLog(writingTo: telemetry.log)
        authenticator = BasicAuthenticator(realm: "SchemaRegistry", audit: audit)
        subjectCount = metrics.gauge(MetricCatalog.registrySubjects)
    }

    var loop: any EventLoop { runtime.loop }

    /// True if this instance is the elected writer.
    public var isWriter: Bool { election?.isWriter == true }

    /// Creates the schemas topic if it is missing, reads the topic and joins the election group. If this method is not
    /// called, the first write request performs these steps.
    public func start(within limit: Duration, then: @escaping (RegistryError?) -> Void) {
        topicReader.createsTopic = true
        topicReader.catchUp(until: loop.now + limit) { [self] error in
            if error == nil { joinGroup() }
            updateGauges()
            then(error)
        }
    }

    /// Leaves the group, so that another instance becomes the writer at once, and closes all connections.
    public func stop(then: @escaping () -> Void) {
        topicReader.close()
        appender.close()
        guard let election else { return then() }
        election.leave(within: .seconds(1), then: then)
    }

    /// Loads all schemas that were registered before this call.
    public func refresh(within limit: Duration, then: @escaping (RegistryError?) -> Void) {
        let deadline = loop.now + limit
        topicReader.catchUp(until: deadline) { [self] error in
            guard error == nil, !topicReader.isOpen else { return then(error) }
            // The broker that reported the topic as missing may have stale metadata, so check once more.
            loop.scheduleTimer(at: loop.now + limit / 10) {
                self.topicReader.catchUp(until: deadline, then: then)
            }
        }
    }

    public static func auditLog(writingTo log: Log) -> AuditLog {
        AuditLog(log, service: "registry")
    }

    /// Returns the response to a rejected request, in the registry's error format.
    public static func response(to rejection: HTTPRejection) -> HTTPResponse {
        let code: RegistryError.Code =
            switch rejection.reason {
            case .foreignHost, .foreignOrigin: .forbidden
            case .unauthenticated: .unauthorized
            case .tooManyFailedLogins: .tooManyRequests
            case .unavailable: .unavailable
            }
        var response = HTTPResponse(
            status: rejection.status, text: RegistryError(code, rejection.message).body,
            contentType: "application/vnd.schemaregistry.v1+json")
        response.headers += rejection.headers
        return response
    }

    /// Handles a request of the REST API. `respond` is called exactly once.
    public func handle(_ http: HTTPRequest, respond: @escaping (HTTPResponse) -> Void) {
        let send = { [self] (response: HTTPResponse) in
            if response.status >= 500 {
                log.write(
                    .warn, "requestFailed", peer: http.peer,
                    ["path": http.target, "response": response.bytes?.utf8 ?? ""])
            }
            countResponse(response.status)
            respond(response)
        }
        let request: RegistryRequest
        do { request = try RegistryRequest(http) } catch {
            return send(Self.response(to: http, error.code.status, SharedBytes(utf8: error.body)))
        }
        guard !configuration.logins.isEmpty, !request.isProbe else {
            return evaluateAfterCatchUp(makePendingRequest(request, of: nil, send))
        }
        authenticator.authenticate(http, now: loop.now, verify: users.verify) { [self] result in
            switch result {
            case .failure(let rejection): send(Self.response(to: rejection))
            case .success(let login):
                let pending = makePendingRequest(request, of: login.user, send)
                (pending.session, pending.permissions) = (
                    login.session, login.session.recentPermissions
                )
                evaluateAfterCatchUp(pending)
            }
        }
    }

    /// Creates a pending request and starts its timeout. Changes and denied requests are audited when they finish.
    private func makePendingRequest(
        _ request: RegistryRequest, of user: Identifier?, _ send: @escaping (HTTPResponse) -> Void
    ) -> PendingRequest {
        PendingRequest(request, timeout: configuration.requestTimeout, on: loop) {
            [audit] status, body in
            let response = Self.response(to: request.http, status, body)
            if request.isChange || status == 403 {
                audit.action(request.http, by: user, response: response)
            }
            send(response)
        }
    }

    private static func response(to request: HTTPRequest, _ status: Int, _ body: SharedBytes)
        -> HTTPResponse
    {
        let type = HTTPHeaderField("Content-Type", RegistryRequest.responseType(for: request))
        return HTTPResponse(status: status, headers: [type], body: .bytes(body))
    }

    /// Waits briefly for the store to catch up, and then evaluates the request. A look-up of a known ID does not wait.
    private func evaluateAfterCatchUp(_ pending: PendingRequest) {
        guard !pending.request.isProbe else { return evaluateAndRespond(pending, isCurrent: true) }
        guard topicReader.hasLoaded else { return evaluateWhenStoreIsCurrent(pending) }
        let deadline = (topicReader.behindSince ?? loop.now) + Self.staleReadDelay
        guard !pending.request.isImmutable, loop.now < deadline else {
            return evaluateAndRespond(pending, isCurrent: false)
        }
        topicReader.catchUp(until: loop.now + Self.staleReadDelay) { [self] in
            evaluateAndRespond(pending, isCurrent: $0 == nil)
        }
    }

    private func evaluateWhenStoreIsCurrent(_ pending: PendingRequest) {
        topicReader.catchUp(until: pending.deadline) { [self] error in
            if let error {
                pending.fail(error)
            } else {
                evaluateAndRespond(pending, isCurrent: true)
            }
        }
    }

    /// Evaluates a request and responds. If the store may be outdated (`isCurrent` is false), a failed request is
    /// evaluated again after the store has caught up.
    private func evaluateAndRespond(_ pending: PendingRequest, isCurrent: Bool) {
        decide(pending) { [self] decision, revision in
            switch decision {
            case .success(let success) where isCurrent || pending.request.isIdempotent:
                pending.succeed(success)
            case .failure(let error) where isCurrent: pending.fail(error)
            case .write(let records, let success):
                routeWrite(
                    pending, PendingWrite(records: records, success: success, revision: revision))
            case .success, .failure, .needsPermissions: evaluateWhenStoreIsCurrent(pending)
            }
        }
    }

    /// Evaluates a request against the current store, loading the client's permissions as needed. `then` receives the
    /// decision, which is never `needsPermissions`, and the revision of the store.
    func decide(_ pending: PendingRequest, then: @escaping (RegistryDecision, Int) -> Void) {
        guard !pending.isDone else { return then(.failure(pending.timeoutError), 0) }
        let (request, permissions, snapshot) = (
            pending.request, pending.permissions, store.snapshot
        )
        var settings = configuration.settings
        settings.kafkaClusterID = request.isProbe ? "" : topicReader.clusterID
        let decided = LoopBound(
            { [self, revision = snapshot.revision] (decision: RegistryDecision) in
                guard case .needsPermissions(let topics) = decision else {
                    return then(decision, revision)
                }
                loadPermissions(of: topics, for: pending, then: then)
            }, on: loop)
        let work: @Sendable () -> Void = { [settings, responded = pending.responded] in
            let decision = RegistryDecision(
                request, store: snapshot, settings: settings, permissions: permissions,
                isCancelled: {
                    responded.isSet.load(ordering: .relaxed)
                        || request.http.cancellation.isCancelled
                })
            decided.run { $0(decision) }
        }
        guard request.isExpensive else { return work() }
        pending.timeoutError = RegistryError(
            .timeout,
            "The request timed out while the registry was processing schemas. Retry the request. "
                + "If the subject has many large "
                + "versions, delete old versions or use a compatibility level that is not transitive."
        )
        guard !offload(work) else { return }
        pending.fail(
            RegistryError(.unavailable, "The registry has too many pending requests. Retry later."))
        decide(pending, then: then)
    }

    private func loadPermissions(
        of topics: [Identifier], for pending: PendingRequest,
        then: @escaping (RegistryDecision, Int) -> Void
    ) {
        pending.session?.loadPermissions(of: topics[...]) { [self] result in
            switch result {
            case .success(let loaded): pending.permissions?.merge(loaded) { $1 }
            case .failure(let error): pending.fail(error)
            }
            decide(pending, then: then)
        }
    }

    @discardableResult
    func joinGroup() -> ElectionDriver {
        let election =
            election ?? ElectionDriver(configuration, runtime: runtime, log: log, metrics: metrics)
        self.election = election
        return election
    }

    private func countResponse(_ status: Int) {
        let counter =
            responseCounts[status]
            ?? metrics.counter(MetricCatalog.registryResponses, String(status))
        responseCounts[status] = counter
        counter.add()
        updateGauges()
    }

    private func updateGauges() {
        store.read { store in
            guard store.revision != countedRevision else { return }
            countedRevision = store.revision
            subjectCount.set(Int64(store.subjectCount))
        }
    }
}
