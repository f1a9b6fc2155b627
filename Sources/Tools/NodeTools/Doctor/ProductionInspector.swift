internal import Bytes
internal import ClientRuntime
internal import Diagnostics
internal import HTTPClient
internal import Health
internal import Model
internal import Platform
internal import Ports
internal import TextFormats

/// Fetches the brokers' configs and the status of the backup. `martlet doctor` needs this data only to check whether
/// the cluster is ready for production.
struct ProductionInspector: Sendable {
    /// The timeout of a request for a broker's configs, and of the request for the status of the backup.
    private static let responseTimeout = Duration.seconds(5)

    let client: ClientConfiguration
    let runtime: ClientRuntime

    /// Requests the configs of the reachable brokers in `snapshot`. If the configs contain the URL of a backup, also
    /// requests the status of that backup.
    func inspect(_ snapshot: ClusterSnapshot, until deadline: Instant) async
        -> ProductionChecklistData
    {
        let responses = await withDeadline(deadline) {
            await concurrently(snapshot.reachableBrokers) { broker throws(ClientError) in
                try await configs(of: broker)
            }
        }
        var observed = ProductionChecklistData()
        for (broker, response) in responses {
            switch response {
            case .success(let configs): observed.configs[broker.id] = .described(configs)
            case .failure(let error):
                observed.configs[broker.id] = .failed(reason: error.probeReason)
            }
        }
        if let url = observed.backupURL {
            observed.backup = await Self.backup(at: url, until: deadline)
        }
        return observed
    }

    private func configs(of broker: NodeDescription) async throws(ClientError) -> [String: String] {
        var direct = client
        (direct.bootstrapServers, direct.isDirect) = ([broker.address], true)
        return try await withTemporaryAdmin(direct, runtime, timeout: Self.responseTimeout) {
            admin throws(ClientError) in
            try await admin.waitUntilReachable(within: Self.responseTimeout)
            let resource = ConfigResource(.broker, Identifier(node: broker.id))
            var values: [String: String] = [:]
            for entry in try await admin.describeConfigs([resource]).flatMap(\.entries) {
                values[entry.name] = entry.value
            }
            return values
        }
    }

    private static func backup(at url: String, until deadline: Instant) async
        -> ProductionChecklistData.Backup
    {
        let timeout = min(responseTimeout, deadline - SystemClock.monotonic())
        guard timeout.inMilliseconds > 0 else {
            return .failed(url: url, reason: ClientError.cancelled.probeReason)
        }
        var request = HTTPClientRequest(url: url + (url.hasSuffix("/") ? "" : "/") + "status")
        (request.connectTimeout, request.timeout) = (timeout, timeout)
        let http = CurlHTTPClient(concurrencyMax: 1)
        defer { withExtendedLifetime(http) {} }
        let result = await withCheckedContinuation { continuation in
            http.send(request) { continuation.resume(returning: $0) }
        }
        switch result {
        case .failure(let error): return .failed(url: url, reason: error.description)
        case .success(let response):
            guard response.isSuccess, let status = JSONValue(bytes: response.body),
                let ageMs = status["ageMs"]?.number?.int64
            else { return .failed(url: url, reason: "the response is not the status of a backup") }
            let hasPoint = status["newestPoint"]?.number != nil
            return .running(
                url: url, pointAge: hasPoint ? .milliseconds(max(ageMs, 0)) : nil,
                problem: status["problem"]?.string)
        }
    }
}
