package import Bytes
internal import Cryptography
internal import HTTP
internal import HTTPClient
internal import Model
internal import Ports

/// A client of one S3 bucket. Each method blocks, and does not retry a failed request.
package final class S3Client {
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
    private static let causes: [String: ObjectStoreError.Cause] = [
        "NoSuchBucket": .noSuchBucket, "NoSuchUpload": .noSuchUpload, "AccessDenied": .accessDenied,
        "RequestTimeTooSkewed": .clockSkew, "InvalidAccessKeyId": .invalidCredentials,
        "SignatureDoesNotMatch": .invalidCredentials, "InvalidToken": .invalidCredentials,
    ]

    private let environment: any ObjectStoreEnvironment
    private let signer: RequestSigner
    private let bucket: String
    private let proxy: HTTPProxy
    private let scheme: String
    /// The path of the bucket, without a trailing slash.
    private let basePath: String
    private let objectHeaders: [HTTPHeaderField]
    private var provider: CredentialsProvider

    package convenience init(
        _ configuration: S3Configuration, environment: any ObjectStoreEnvironment
    ) {
        self.init(configuration, loader: CredentialsLoader(configuration, environment: environment))
    }

    init(_ configuration: S3Configuration, loader: CredentialsLoader) {
        environment = loader.environment
        provider = CredentialsProvider(loader: loader)
        (bucket, proxy) = (configuration.bucket, configuration.proxy)
        let (region, usesPath) = (configuration.region, configuration.usesPathStyle)
        let url = configuration.endpoint ?? awsEndpoint(service: "s3", region: region)
        let parts = url.split(separator: "/").map(String.init)
        scheme = parts[0]
        signer = RequestSigner(
            service: "s3", region: region, host: usesPath ? parts[1] : "\(bucket).\(parts[1])")
        basePath = (parts.dropFirst(2) + (usesPath ? [bucket] : [])).map { "/" + $0 }.joined()
        objectHeaders = [
            HTTPHeaderField("content-type", "application/octet-stream"),
            HTTPHeaderField("x-amz-server-side-encryption", configuration.encryption),
            HTTPHeaderField(
                "x-amz-server-side-encryption-aws-kms-key-id", configuration.kmsKey),
            HTTPHeaderField("x-amz-acl", configuration.acl),
        ].filter { !$0.value.isEmpty }
    }

    /// Throws if the bucket is missing or the credentials are wrong. Write-only credentials also pass this check.
    package func checkAccess() throws(ObjectStoreError) {
        let operation = Operation(
            method: "GET", key: "", query: ["list-type": "2", "max-keys": "1"],
            timeout: .seconds(15))
        let response = try perform(operation, tolerating: "AccessDenied")
        if response.isSuccess, response.xmlElementText("Name") == nil {
            throw incompleteResponseError(operation)
        }
    }

    /// Returns the contents of a small object, or nil if it does not exist.
    package func object(_ key: String) throws(ObjectStoreError) -> SharedBytes? {
        let response = try perform(Operation(method: "GET", key: key), tolerating: "NoSuchKey")
        return response.isSuccess ? response.body : nil
    }

    package func putObject(_ key: String, _ body: SharedBytes) throws(ObjectStoreError) {
        let operation = Operation(method: "PUT", key: key, headers: objectHeaders, body: body)
        // The entity tag is required, because a web server other than S3 may return 200 without storing the data.
        _ = try perform(operation) { $0.header("ETag") }
    }

    /// Starts a multipart upload and returns its id.
    package func createUpload(_ key: String) throws(ObjectStoreError) -> String {
        let operation = Operation(
            method: "POST", key: key, query: ["uploads": ""], headers: objectHeaders, body: .empty)
        return try perform(operation) { $0.xmlElementText("UploadId") }
    }

    /// Uploads one part of a multipart upload, and returns the part's entity tag. Part numbers start at 1.
    package func uploadPart(_ key: String, upload: String, number: Int, _ body: SharedBytes)
        throws(ObjectStoreError) -> String
    {
        let operation = Operation(
            method: "PUT", key: key, query: ["partNumber": "\(number)", "uploadId": upload],
            body: body)
        return try perform(operation) { $0.header("ETag") }
    }

    package func completeUpload(_ key: String, upload: String, tags: [String])
        throws(ObjectStoreError)
    {
        let parts = zip(1..., tags).map {
            "<Part><PartNumber>\($0)</PartNumber><ETag>\($1)</ETag></Part>"
        }
        let body = SharedBytes(
            utf8: "<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>")
        let operation = Operation(method: "POST", key: key, query: ["uploadId": upload], body: body)
        // S3 sends the status 200 before the upload is complete, so only the response body shows success.
        _ = try perform(operation) { $0.xmlElementText("ETag") }
    }

    /// Aborts a multipart upload, which deletes its parts. This request is sent even if other requests were cancelled.
    package func abortUpload(_ key: String, upload: String) throws(ObjectStoreError) {
        let operation = Operation(
            method: "DELETE", key: key, query: ["uploadId": upload], timeout: .seconds(2))
        guard let credentials = provider.cachedCredentials else {
            preconditionFailure("The credentials that created the upload must still be cached.")
        }
        let request = try makeSignedRequest(for: operation, credentials)
        let response = try environment.perform(request, to: "S3", via: proxy, isCancellable: false)
        guard response.isSuccess else { throw handleErrorResponse(to: operation, response) }
    }

    /// Performs an operation and returns the value that `read` finds in the response. Throws if the value is missing.
    private func perform(_ operation: Operation, reading read: (HTTPClientResponse) -> String?)
        throws(ObjectStoreError) -> String
    {
        let response = try perform(operation, tolerating: nil)
        if response.xmlElementText("Code") != nil {
            throw handleErrorResponse(to: operation, response)
        }
        guard let value = read(response) else { throw incompleteResponseError(operation) }
        return value
    }

    private func perform(_ operation: Operation, tolerating code: String?) throws(ObjectStoreError)
        -> HTTPClientResponse
    {
        let request = try makeSignedRequest(for: operation, provider.credentials())
        let route =
            if case .server(let url, _, _) = proxy { " through the proxy \(url)" } else { "" }
        let response = try environment.perform(
            request, to: "S3 at \(signer.host)\(route)", via: proxy)
        guard response.isSuccess || (code != nil && response.xmlElementText("Code") == code) else {
            throw handleErrorResponse(to: operation, response)
        }
        return response
    }

    private func makeSignedRequest(for operation: Operation, _ credentials: AWSCredentials)
        throws(ObjectStoreError) -> HTTPClientRequest
    {
        // Split the key's bytes, because Swift treats a slash that is followed by a combining mark as one `Character`.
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
                now: environment.currentTime)
        } catch {
            throw ObjectStoreError(.signing, "The S3 request cannot be signed: \(error).")
        }
        return request
    }

    /// Returns the error for a response, and discards the cached credentials if the store has rejected them.
    private func handleErrorResponse(to operation: Operation, _ response: HTTPClientResponse)
        -> ObjectStoreError
    {
        let code = response.errorCode
        if code == "ExpiredToken" || Self.causes[code] == .invalidCredentials {
            provider.invalidate()
        }
        // S3 includes an error code in its error responses, so a 401 or 403 without a code comes from the proxy.
        let hasProxy = if case .server = proxy { true } else { false }
        if response.status == 407
            || (hasProxy && code.isEmpty && [401, 403].contains(response.status))
        {
            return ObjectStoreError(
                .proxyRejected,
                "The proxy returned HTTP \(response.status) for a request to \(signer.host).")
        }
        let message =
            "S3 returned HTTP \(response.status) \(code) for \(operation.method) s3://\(bucket)/\(operation.key)."
        if response.status >= 500 || response.status == 429 || Self.retriableCodes.contains(code) {
            return ObjectStoreError(.unavailable, message, isRetriable: true)
        }
        return ObjectStoreError(Self.causes[code] ?? .rejected, message)
    }

    private func incompleteResponseError(_ operation: Operation) -> ObjectStoreError {
        ObjectStoreError(
            .incompleteResponse,
            "The response to \(operation.method) s3://\(bucket)/\(operation.key) is incomplete.",
            isRetriable: true)
    }
}
