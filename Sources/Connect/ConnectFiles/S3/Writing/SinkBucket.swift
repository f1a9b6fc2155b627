internal import Bytes
internal import ConnectAPI
internal import ConnectorKit
internal import HTTPClient
internal import Model
internal import ObjectStore
internal import Ports

/// The bucket of an S3 sink task. This class wraps an `S3Client`, enforces the deadline of each `put`, and converts
/// errors.
final class SinkBucket {
    private let context: any PluginContext
    private let client: S3Client
    /// The uptime after which requests throw `PutRetrier.deadlineReached`. The first request of a `put` is exempt.
    private var deadline = Duration.zero
    private(set) var hasProgressed = false

    init(_ config: Config, context: any PluginContext) {
        var store = S3Configuration(
            bucket: config[S3Settings.bucket], region: config[S3Settings.region])
        if !config[S3Settings.endpoint].isEmpty { store.endpoint = config[S3Settings.endpoint] }
        S3AccessSettings.applyAccessSettings(config, to: &store)
        store.usesPathStyle = config[S3Settings.usesPathStyle]
        store.encryption = config[S3Settings.encryption]
        store.kmsKey = config[S3Settings.kmsKey]
        store.acl = config[S3Settings.acl]
        self.context = context
        let http = InterruptibleHTTPClient(interruption: context.interruption)
        client = S3Client(store, environment: TaskEnvironment(context: context, http: http))
    }

    /// Sets the deadline for the requests of one `put`. The first request is sent even after the deadline.
    func setRequestDeadline(to deadline: Duration) {
        (self.deadline, hasProgressed) = (deadline, false)
    }

    func checkAccess() throws(ConnectError) {
        do { try client.checkAccess() } catch { throw ConnectError(error) }
    }

    func createUpload(_ key: String, metadata: [String: String]) throws(ConnectError) -> String {
        try perform { s3 throws(ObjectStoreError) in try s3.createUpload(key, metadata: metadata) }
    }

    func putObject(_ key: String, _ body: SharedBytes, metadata: [String: String] = [:])
        throws(ConnectError)
    {
        try perform { s3 throws(ObjectStoreError) in try s3.putObject(key, body, metadata: metadata)
        }
    }

    func abortUpload(_ key: String, upload: String) throws(ConnectError) {
        do { try client.abortUpload(key, upload: upload) } catch { throw ConnectError(error) }
    }

    /// Sends a request, unless the deadline of the current `put` has passed.
    func perform<Output>(_ request: (S3Client) throws(ObjectStoreError) -> Output)
        throws(ConnectError) -> Output
    {
        if hasProgressed, context.uptime >= deadline { throw PutRetrier.deadlineReached }
        do {
            let output = try request(client)
            hasProgressed = true
            return output
        } catch { throw ConnectError(error) }
    }
}

/// The adapter that gives `S3Client` the clocks, the HTTP client and the log of a task.
private struct TaskEnvironment: ObjectStoreEnvironment {
    let context: any PluginContext
    let http: InterruptibleHTTPClient

    var uptime: Duration { context.uptime }
    var currentTime: Timestamp { Timestamp(context.currentTimeMillis) }

    func perform(_ request: HTTPClientRequest, via proxy: HTTPProxy, isCancellable: Bool)
        throws(HTTPClientError)
        -> HTTPClientResponse?
    {
        isCancellable
            ? try http.performUnlessInterrupted(request, via: proxy)
            : try http.performDuringShutdown(request, via: proxy)
    }

    func reportFailedRefresh(_ error: ObjectStoreError) {
        context.log.warn("credentialsNotRefreshed", ["cause": error.message])
    }
}

extension ConnectError {
    /// Converts an error of the object store, and adds a remedy that names the connector's settings.
    fileprivate init(_ error: ObjectStoreError) {
        let remedy: String? =
            switch error.cause {
            case .cancelled, .signing: nil
            case .network: InterruptibleHTTPClient.remedy
            case .missingCredentials:
                "Set aws.access.key.id and aws.secret.access.key, or give the worker an AWS role."
            case .invalidCredentials: "Check aws.access.key.id and aws.secret.access.key."
            case .roleNotAssumed:
                "Check the role's ARN, trust policy and external ID, the worker's own credentials or web identity "
                    + "token, and that the worker can reach STS."
            case .proxyRejected:
                "Check s3.proxy.url, s3.proxy.user and s3.proxy.password, and that the proxy allows the host."
            case .unavailable: "Check that the object store is running and reachable."
            case .incompleteResponse: "Check that store.url refers to an S3 service."
            case .accessDenied:
                "Grant the connector s3:PutObject, s3:GetObject, s3:ListBucket and s3:AbortMultipartUpload."
            case .clockSkew: "Correct the worker's clock."
            case .noSuchBucket: "Create the bucket, or correct s3.bucket.name."
            case .noSuchUpload: "Restart the task, which writes the object again."
            case .rejected: "Check s3.region and store.url."
            }
        self =
            error.cause == .cancelled
            ? .interrupted
            : ConnectError(error.isRetriable ? .retriable : .failed, error.message, remedy: remedy)
    }
}
