internal import Bytes
internal import ConnectAPI
internal import ConnectHTTP
internal import Cryptography
internal import HTTP
internal import Ports

/// The S3 operations that the sink needs, on one bucket. Each method blocks and makes one attempt.
final class S3Client {
    private struct Operation {
        var method: String
        var key: String
        /// The query parameters, sorted by name.
        var query: KeyValuePairs<String, String> = [:]
        var headers: [HTTPHeaderField] = []
        var body: SharedBytes?
        var timeout = Duration.seconds(240)
    }

    private static let retriableCodes = [
        "RequestTimeout", "InternalError", "SlowDown", "ExpiredToken", "OperationAborted",
    ]
    private static let credentialCodes = [
        "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken",
    ]

    private let context: any PluginContext
    private let http: InterruptibleHTTPClient
    private let signer: RequestSigner
    private let bucket: String
    private let scheme: String
    /// The path of the bucket, without a trailing slash.
    private let basePath: String
    /// The headers of requests that create an object.
    private let objectHeaders: [HTTPHeaderField]
    private var provider: CredentialsProvider
    /// The uptime after which requests throw `PutRetrier.deadlineReached`, unless none has succeeded yet.
    private var deadline = Duration.zero
    /// Whether a request has succeeded since `beginPut`.
    private(set) var hasProgressed = false

    init(_ config: Config, context: any PluginContext) {
        self.context = context
        http = InterruptibleHTTPClient(interruption: context.interruption)
        provider = CredentialsProvider(config, http: http)
        bucket = config[S3Settings.bucket]
        let (region, url, usesPath) = (
            config[S3Settings.region], config[S3Settings.endpoint], config[S3Settings.usesPathStyle]
        )
        let parts = (url.isEmpty ? awsEndpoint(service: "s3", region: region) : url).split(
            separator: "/"
        ).map(String.init)
        scheme = parts[0]
        signer = RequestSigner(region: region, host: usesPath ? parts[1] : "\(bucket).\(parts[1])")
        basePath = (parts.dropFirst(2) + (usesPath ? [bucket] : [])).map { "/" + $0 }.joined()
        objectHeaders = [
            HTTPHeaderField("content-type", "application/octet-stream"),
            HTTPHeaderField("x-amz-server-side-encryption", config[S3Settings.encryption]),
            HTTPHeaderField(
                "x-amz-server-side-encryption-aws-kms-key-id", config[S3Settings.kmsKey]),
            HTTPHeaderField("x-amz-acl", config[S3Settings.acl]),
        ].filter { !$0.value.isEmpty }
    }

    /// Limits the time of the requests that follow. At least one of them is sent.
    func beginPut(until deadline: Duration) { (self.deadline, hasProgressed) = (deadline, false) }

    /// Throws if the bucket is missing or the credentials are wrong. A policy that only allows writing passes.
    func checkAccess() throws(ConnectError) {
        let operation = Operation(
            method: "GET", key: "", query: ["list-type": "2", "max-keys": "1"],
            timeout: .seconds(15))
        let response = try perform(operation, tolerating: "AccessDenied")
        if response.isSuccess, response.element("Name") == nil { throw incomplete(operation) }
    }

    /// Returns the contents of a small object, or nil if it does not exist.
    func object(_ key: String) throws(ConnectError) -> SharedBytes? {
        let response = try perform(Operation(method: "GET", key: key), tolerating: "NoSuchKey")
        hasProgressed = true
        return response.isSuccess ? response.body : nil
    }

    func putObject(_ key: String, _ body: SharedBytes) throws(ConnectError) {
        let operation = Operation(method: "PUT", key: key, headers: objectHeaders, body: body)
        // A web server that is not S3 may also return the status 200, and the records would then be lost.
        _ = try perform(operation) { $0.header("ETag") }
    }

    /// Starts a multipart upload and returns its id.
    func createUpload(_ key: String) throws(ConnectError) -> String {
        let operation = Operation(
            method: "POST", key: key, query: ["uploads": ""], headers: objectHeaders, body: .empty)
        return try perform(operation) { $0.element("UploadId") }
    }

    /// Uploads a part, whose numbers start at 1, and returns its entity tag.
    func uploadPart(_ key: String, upload: String, number: Int, _ body: SharedBytes)
        throws(ConnectError) -> String
    {
        let operation = Operation(
            method: "PUT", key: key, query: ["partNumber": "\(number)", "uploadId": upload],
            body: body)
        return try perform(operation) { $0.header("ETag") }
    }

    func completeUpload(_ key: String, upload: String, tags: [String]) throws(ConnectError) {
        let parts = zip(1..., tags).map {
            "<Part><PartNumber>\($0)</PartNumber><ETag>\($1)</ETag></Part>"
        }
        let body = SharedBytes(
            utf8: "<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>")
        let operation = Operation(method: "POST", key: key, query: ["uploadId": upload], body: body)
        // S3 sends the status 200 before it knows the outcome, so only the body shows success.
        _ = try perform(operation) { $0.element("ETag") }
    }

    /// Deletes the parts of an upload, even if the task is stopping.
    func abortUpload(_ key: String, upload: String) throws(ConnectError) {
        let operation = Operation(
            method: "DELETE", key: key, query: ["uploadId": upload], timeout: .seconds(2))
        guard let credentials = provider.latest else {
            preconditionFailure("Creating the upload needed credentials.")
        }
        let request = try request(for: operation, credentials)
        let response: HTTPClientResponse
        do { response = try http.performDuringShutdown(request) } catch {
            throw ConnectError(.failed, "The request to S3 failed: \(error).")
        }
        guard response.isSuccess else { throw failure(of: operation, response) }
    }

    /// Performs an operation that has succeeded only if its response has the value that `read` returns.
    private func perform(_ operation: Operation, reading read: (HTTPClientResponse) -> String?)
        throws(ConnectError) -> String
    {
        let response = try perform(operation, tolerating: nil)
        if response.element("Code") != nil { throw failure(of: operation, response) }
        guard let value = read(response) else { throw incomplete(operation) }
        hasProgressed = true
        return value
    }

    private func perform(_ operation: Operation, tolerating code: String?) throws(ConnectError)
        -> HTTPClientResponse
    {
        if hasProgressed, context.uptime >= deadline { throw PutRetrier.deadlineReached }
        let request = try request(for: operation, provider.credentials(at: context.uptime))
        let response = try http.perform(request, to: "S3 at \(signer.host)")
        guard response.isSuccess || (code != nil && response.element("Code") == code) else {
            throw failure(of: operation, response)
        }
        return response
    }

    private func request(for operation: Operation, _ credentials: AWSCredentials)
        throws(ConnectError) -> HTTPClientRequest
    {
        // A slash and a combining mark form one character, so the key is split as bytes.
        let segments = operation.key.utf8
            .split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { PercentEncoding.encode(String(Substring($0))) }
        let path = basePath + "/" + segments.joined(separator: "/")
        let query = operation.query.map { "\($0)=\(PercentEncoding.encode($1))" }.joined(
            separator: "&")
        var request = HTTPClientRequest(
            method: operation.method,
            url: "\(scheme)//\(signer.host)\(path)\(query.isEmpty ? "" : "?")\(query)",
            headers: operation.headers, body: operation.body)
        (request.timeout, request.responseBytesMax) = (operation.timeout, 1 << 20)
        do {
            try signer.sign(
                &request, path: path, query: query, credentials: credentials,
                now: context.currentTimeMillis)
        } catch {
            throw ConnectError(.failed, "The S3 request cannot be signed: \(error).")
        }
        return request
    }

    private func failure(of operation: Operation, _ response: HTTPClientResponse) -> ConnectError {
        let code = String((response.element("Code") ?? "").prefix(64))
        let message =
            "S3 returned HTTP \(response.status) \(code) for \(operation.method) s3://\(bucket)/\(operation.key)."
        if response.status >= 500 || response.status == 429 || Self.retriableCodes.contains(code) {
            return ConnectError(.retriable, message, remedy: "Check the state of the object store.")
        }
        let remedy =
            switch code {
            case "NoSuchBucket": "Create the bucket, or correct s3.bucket.name."
            case "AccessDenied":
                "Allow s3:PutObject, s3:GetObject, s3:ListBucket and s3:AbortMultipartUpload."
            case "RequestTimeTooSkewed": "Correct the worker's clock."
            case "NoSuchUpload": "Restart the task, which writes the object again."
            case _ where Self.credentialCodes.contains(code):
                "Check aws.access.key.id and aws.secret.access.key."
            default: "Check s3.region and store.url."
            }
        return ConnectError(.failed, message, remedy: remedy)
    }

    private func incomplete(_ operation: Operation) -> ConnectError {
        ConnectError(
            .retriable,
            "The response to \(operation.method) s3://\(bucket)/\(operation.key) is incomplete.",
            remedy: "Check that store.url refers to an S3 service.")
    }
}
