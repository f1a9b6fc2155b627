internal import Bytes
internal import ClientRuntime
public import HTTP
internal import Ports
internal import TextFormats

/// The signed requests that followers send to the leader (KIP-507).
///
/// The leader requires a signature regardless of the group protocol, because these requests bypass authentication.
/// Kafka's workers also sign their requests under every protocol once the config topic contains a session key.
extension Herder {
    /// Returns true if `handleInternal` serves the request. Such a request is authenticated only by its signature.
    public static func isInternal(_ request: HTTPRequest) -> Bool {
        guard request.segments.count == 3, request.segments[0] == "connectors" else { return false }
        return ["POST tasks", "PUT fence"].contains("\(request.method) \(request.segments[2])")
    }

    /// Handles a request for which `isInternal` is true.
    public func handleInternal(_ request: HTTPRequest, respond: @escaping (HTTPResponse) -> Void) {
        if let error = checkSignature(of: request) { return respond(error.response) }
        let finish: Completion = { respond($0?.response ?? HTTPResponse(status: 204)) }
        let name = request.segments[1]
        guard request.method == "POST" else { return fenceEarlierTasks(of: name, then: finish) }
        let elements = JSONValue(bytes: request.body)?.array
        guard let tasks = elements?.compactMap(\.settings), tasks.count == elements?.count,
            tasks.count <= ConfigRecord.tasksMax
        else {
            return finish(RequestError(400, "The body must be an array of task configurations."))
        }
        writeTasks(tasks, of: name, then: finish)
    }

    private func checkSignature(of request: HTTPRequest) -> RequestError? {
        guard
            let signature = request.header(SessionKey.signatureHeader).flatMap(
                SharedBytes.init(base64:)),
            request.header(SessionKey.algorithmHeader) == SessionKey.signatureAlgorithm
        else {
            return RequestError(
                400,
                "Only workers may call this internal endpoint. "
                    + "The request needs a \(SessionKey.signatureAlgorithm) signature."
            )
        }
        guard let key = config.sessionKey else {
            return RequestError(503, "This worker has no session key yet. Retry later.")
        }
        return key.isValid(signature, for: request.body)
            ? nil : RequestError(403, "The signature of the internal request is invalid.")
    }

    /// Requests that the leader write a connector's task configurations, and then reads the config topic to its end.
    func publishTasks(_ tasks: [JobSettings], of name: String, then: @escaping Completion) {
        writeTasks(tasks, of: name) { [self] error in
            guard let url = error?.forwardURL else { return then(error) }
            // The leader has no REST listener, so this worker writes the task configurations itself. This is possible
            // only if the leader does not use transactions. If the write is stale, the connector's worker notices the
            // difference and writes the configurations again.
            if url == HerderConfiguration.Cluster.noURL,
                configuration.cluster?.hasTransactionalLeader == false
            {
                return configLog.write(
                    ConfigRecord.recordsReplacingTasks(of: name, tasks).map(\.entry)
                ) {
                    [self] error in
                    if let error { return then(.failed("write to the config topic", error)) }
                    refreshConfig(then: then)
                }
            }
            let body = JSONValue.array(tasks.map(JSONValue.init(settings:))).bytes
            sendToLeader(at: url, "POST", connector: name, "tasks", body: body) { [self] error in
                if error == nil { refreshConfig(then: then) } else { then(error) }
            }
        }
    }

    func sendToLeader(
        at url: String, _ method: String, connector: String, _ resource: String, body: SharedBytes,
        then: @escaping Completion
    ) {
        guard url != HerderConfiguration.Cluster.noURL else {
            let message =
                "The leader has no REST listener. Set dedicated.mode.enable.internal.rest=true on all nodes."
            return then(RequestError(500, message))
        }
        // With the `eager` and `compatible` protocols, a Java leader writes no session key and requires no signature.
        let signature = config.sessionKey?.signature(of: body)
        guard signature != nil || membership?.groupProtocol != .sessioned,
            let cluster = configuration.cluster
        else {
            return then(RequestError(503, "The leader has not written a session key yet."))
        }
        let base = url.hasSuffix("/") ? url : url + "/"
        let path = (cluster.restPath + ["connectors", connector, resource]).map(
            PercentEncoding.encode)
        var request = HTTPClientRequest(
            method: method, url: "\(base)\(path.joined(separator: "/"))?forward=false",
            headers: [HTTPHeaderField("Content-Type", "application/json")], body: body)
        if let signature {
            request.headers += [
                HTTPHeaderField(SessionKey.signatureHeader, signature.base64),
                HTTPHeaderField(SessionKey.algorithmHeader, SessionKey.signatureAlgorithm),
            ]
        }
        request.tls = cluster.tls
        let completion = LoopBound(then, on: runtime.loop)
        http.send(request) { result in
            let error: RequestError? =
                switch result {
                case .success(let response) where response.isSuccess: nil
                case .success(let response):
                    RequestError(
                        response.status,
                        "The leader at \(url) responded: \(response.body.utf8 ?? "")")
                case .failure(let error):
                    RequestError(
                        500,
                        "The leader at \(url) is unreachable: \(error). Check listeners and rest.advertised.host.name."
                    )
                }
            completion.post { $0(error) }
        }
    }
}
