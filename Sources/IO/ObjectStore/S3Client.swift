package import Bytes
internal import Cryptography
internal import HTTP
internal import HTTPClient
internal import Model
package import Ports

/// A client of one S3 bucket. Each method blocks, and does not retry a failed request.
package final class S3Client {
    /// A part of a multipart upload that the store has received.
    package struct UploadedPart: Sendable {
        let entityTag: String
        let checksum: String?
    }

    private struct Operation {
        var method: String
        var key: String
        var query: [String: String] = [:]
        var headers: [HTTPHeaderField] = []
        var body: SharedBytes?
        /// The CRC-32C of the body. If it is set, the signature covers this checksum instead of the body.
        var checksum: String?
        var timeout = S3Client.timeoutMax
        var responseBytesMax = 1 << 20
    }

    private static let metadataPrefix = "x-amz-meta-"
    private static let timeoutMax = Duration.seconds(240)
    /// The maximum size of one page of a listing, which suffices for 1,000 escaped keys of the maximum length.
    private static let listingBytesMax = 8 << 20
    /// The maximum number of consecutive pages without objects. S3 returns such pages after many deletions.
    private static let emptyPagesMax = 1_000
    private static let retriableCodes = [
        "RequestTimeout", "InternalError", "SlowDown", "ExpiredToken", "OperationAborted",
        "ConditionalRequestConflict", "BadDigest",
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
    private let sendsCRC32C: Bool
    private var provider: CredentialsProvider
    /// True if the object store has confirmed every successful upload so far by returning the upload's CRC-32C.
    private(set) var areUploadsVerified = true

    package convenience init(
        _ configuration: S3Configuration, environment: any ObjectStoreEnvironment
    ) {
        self.init(configuration, loader: CredentialsLoader(configuration, environment: environment))
    }

    init(_ configuration: S3Configuration, loader: CredentialsLoader) {
        environment = loader.environment
        provider = CredentialsProvider(loader: loader)
        (bucket, proxy) = (configuration.bucket, configuration.proxy)
        sendsCRC32C = configuration.sendsCRC32C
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
            HTTPHeaderField("x-amz-storage-class", configuration.storageClass),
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

    /// Returns the contents of an object, or nil if it does not exist. Throws if the object exceeds `bytesMax`.
    package func object(_ key: String, bytesMax: Int = 1 << 20) throws(ObjectStoreError)
        -> SharedBytes?
    {
        let operation = Operation(method: "GET", key: key, responseBytesMax: bytesMax)
        let response = try perform(operation, tolerating: "NoSuchKey")
        return response.isSuccess ? response.body : nil
    }

    /// Returns the bytes of an object in `range`, or nil if the object does not exist. The result is shorter than
    /// `range` only if the object ends before `range` does.
    package func object(_ key: String, range: Range<Int64>) throws(ObjectStoreError) -> SharedBytes?
    {
        var operation = Operation(method: "GET", key: key)
        operation.headers = [
            HTTPHeaderField("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)")
        ]
        operation.timeout = Self.timeout(forBytes: range.count)
        operation.responseBytesMax = max(range.count, operation.responseBytesMax)
        let response = try perform(operation, tolerating: "NoSuchKey", "InvalidRange")
        guard response.isSuccess else { return response.errorCode == "NoSuchKey" ? nil : .empty }
        let count = Int64(response.body.count)
        if response.status == 200, response.header("ETag") != nil {
            // A server may ignore the range and return the whole object.
            let present = range.clamped(to: 0..<count)
            return response.body[Int(present.lowerBound)..<Int(present.upperBound)]
        }
        // The header has the form `bytes first-last/size`.
        let numbers = (response.header("Content-Range") ?? "").split { !$0.isNumber }
            .compactMap { Int64($0) }
        guard numbers.count == 3, numbers[0] == range.lowerBound,
            count == min(range.upperBound, numbers[2]) - range.lowerBound
        else { throw incompleteResponseError(operation) }
        return response.body
    }

    /// Returns the value of the user-defined metadata entry `name` of an object, or nil if the object does not exist.
    /// Returns an empty string if the object has no such entry.
    ///
    /// This method gets the metadata by reading the object's first byte. That read fails for an empty or archived
    /// object, and the result is also an empty string in that case.
    package func metadataValue(named name: String, of key: String) throws(ObjectStoreError)
        -> String?
    {
        // Use a one-byte GET instead of HEAD. S3 returns error codes such as `NoSuchKey` in the response body, and a
        // HEAD response has no body.
        let operation = Operation(
            method: "GET", key: key, headers: [HTTPHeaderField("range", "bytes=0-0")],
            timeout: Self.timeout(forBytes: 0))
        let response = try perform(
            operation, tolerating: "NoSuchKey", "InvalidRange", "InvalidObjectState")
        guard response.isSuccess else { return response.errorCode == "NoSuchKey" ? nil : "" }
        return response.header(Self.metadataPrefix + name) ?? ""
    }

    /// Deletes an object. The deletion of an object that does not exist succeeds.
    package func deleteObject(_ key: String) throws(ObjectStoreError) {
        let operation = Operation(method: "DELETE", key: key, timeout: Self.timeout(forBytes: 0))
        _ = try perform(operation, tolerating: "NoSuchKey")
    }

    /// Returns the first objects whose keys start with `prefix` and follow `key`. A truncated page is never empty.
    package func listObjects(prefix: String, after key: String?) throws(ObjectStoreError)
        -> ObjectListing
    {
        var operation = Operation(method: "GET", key: "", responseBytesMax: Self.listingBytesMax)
        operation.query = [
            "list-type": "2", "max-keys": "\(ObjectListing.pageSize)", "prefix": prefix,
        ]
        operation.query["start-after"] = key
        operation.timeout = Self.timeout(forBytes: Self.listingBytesMax)
        for _ in 0..<Self.emptyPagesMax {
            guard let page = S3ListingPage(try perform(operation).body),
                page.objects.allSatisfy({ $0.key.utf8.starts(with: prefix.utf8) })
            else { break }
            guard page.objects.isEmpty, page.isTruncated else {
                return ObjectListing(objects: page.objects, isTruncated: page.isTruncated)
            }
            guard let token = page.continuationToken else { break }
            operation.query["continuation-token"] = token
        }
        throw incompleteResponseError(operation)
    }

    package func putObject(_ key: String, _ body: SharedBytes, metadata: [String: String] = [:])
        throws(ObjectStoreError)
    {
        _ = try putObject(key, body, mode: .overwrite, metadata: metadata)
    }

    /// Uploads an object with a create-only write. Returns false if the object exists.
    package func putObjectIfAbsent(_ key: String, _ body: SharedBytes) throws(ObjectStoreError)
        -> Bool
    {
        try putObject(key, body, mode: .createOnly)
    }

    /// Uploads an object with one request. Returns false if `mode` is `createOnly` and the object exists.
    func putObject(
        _ key: String, _ body: SharedBytes, mode: ObjectWriteMode, metadata: [String: String] = [:]
    )
        throws(ObjectStoreError) -> Bool
    {
        var operation = Operation(
            method: "PUT", key: key, headers: objectHeaders(with: metadata), body: body)
        operation.checksum = checksum(of: body)
        // The entity tag is required, because a web server other than S3 may return 200 without storing the data.
        return try createObject(operation, mode: mode) { $0.header("ETag") }
    }

    /// Starts a multipart upload and returns its id.
    package func createUpload(_ key: String, metadata: [String: String] = [:])
        throws(ObjectStoreError) -> String
    {
        var operation = Operation(
            method: "POST", key: key, query: ["uploads": ""],
            headers: objectHeaders(with: metadata), body: .empty)
        if sendsCRC32C {
            operation.headers.append(HTTPHeaderField("x-amz-checksum-algorithm", "CRC32C"))
        }
        return try value(in: perform(operation), to: operation) { $0.xmlElementText("UploadId") }
    }

    /// Uploads one part of a multipart upload. Part numbers start at 1.
    package func uploadPart(_ key: String, upload: String, number: Int, _ body: SharedBytes)
        throws(ObjectStoreError) -> UploadedPart
    {
        var operation = Operation(
            method: "PUT", key: key, query: ["partNumber": "\(number)", "uploadId": upload],
            body: body)
        operation.checksum = checksum(of: body)
        let tag = try value(in: perform(operation), to: operation) { $0.header("ETag") }
        return UploadedPart(entityTag: tag, checksum: operation.checksum)
    }

    package func completeUpload(_ key: String, upload: String, parts: [UploadedPart])
        throws(ObjectStoreError)
    {
        _ = try completeUpload(key, upload: upload, parts: parts, mode: .overwrite)
    }

    /// Creates an object from its parts. Returns false if `mode` is `createOnly` and the object exists.
    func completeUpload(_ key: String, upload: String, parts: [UploadedPart], mode: ObjectWriteMode)
        throws(ObjectStoreError) -> Bool
    {
        let elements = zip(1..., parts).map { number, part in
            let checksum = part.checksum.map { "<ChecksumCRC32C>\($0)</ChecksumCRC32C>" } ?? ""
            return "<Part><PartNumber>\(number)</PartNumber><ETag>\(part.entityTag)</ETag>"
                + "\(checksum)</Part>"
        }
        let body = SharedBytes(
            utf8: "<CompleteMultipartUpload>\(elements.joined())</CompleteMultipartUpload>")
        let operation = Operation(method: "POST", key: key, query: ["uploadId": upload], body: body)
        // S3 sends the status 200 before the upload is complete, so only the response body shows success.
        return try createObject(operation, mode: mode) { $0.xmlElementText("ETag") }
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

    private func objectHeaders(with metadata: [String: String]) -> [HTTPHeaderField] {
        objectHeaders
            + metadata.sorted { $0.key < $1.key }.map {
                HTTPHeaderField(Self.metadataPrefix + $0, $1)
            }
    }

    /// Returns the timeout of a request that transfers at most `count` bytes, assuming at least 256 KiB per second.
    private static func timeout(forBytes count: Int) -> Duration {
        min(.seconds(30 + count / (256 << 10)), timeoutMax)
    }

    /// Returns the Base64 of the CRC-32C of an upload's body, or nil if the signature covers the body instead.
    private func checksum(of body: SharedBytes) -> String? {
        guard sendsCRC32C else { return nil }
        var writer = ByteWriter(capacity: 4)
        writer.uint32(body.crc32c(0..<body.count))
        return writer.finish().base64
    }

    /// Performs the operation that makes an object visible. Returns false if `mode` is `createOnly` and the object
    /// exists.
    private func createObject(
        _ operation: Operation, mode: ObjectWriteMode, entityTag: (HTTPClientResponse) -> String?
    ) throws(ObjectStoreError) -> Bool {
        var operation = operation
        if mode == .createOnly { operation.headers.append(HTTPHeaderField("if-none-match", "*")) }
        let response = try perform(operation, tolerating: "PreconditionFailed")
        if mode == .createOnly, response.errorCode == "PreconditionFailed" { return false }
        _ = try value(in: response, to: operation, reading: entityTag)
        return true
    }

    /// Returns the value that `read` finds in a response. Throws if the response is an error or lacks the value.
    private func value(
        in response: HTTPClientResponse, to operation: Operation,
        reading read: (HTTPClientResponse) -> String?
    ) throws(ObjectStoreError) -> String {
        if response.xmlElementText("Code") != nil {
            throw handleErrorResponse(to: operation, response)
        }
        guard let value = read(response) else { throw incompleteResponseError(operation) }
        return value
    }

    private func perform(_ operation: Operation, tolerating codes: String...)
        throws(ObjectStoreError) -> HTTPClientResponse
    {
        let request = try makeSignedRequest(for: operation, provider.credentials())
        let route =
            if case .server(let url, _, _) = proxy { " through the proxy \(url)" } else { "" }
        let response = try environment.perform(
            request, to: "S3 at \(signer.host)\(route)", via: proxy)
        if operation.method == "PUT", response.isSuccess,
            operation.checksum == nil
                || response.header("x-amz-checksum-crc32c") != operation.checksum
        {
            areUploadsVerified = false
        }
        guard response.isSuccess || codes.contains(response.errorCode) else {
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
        let query = operation.query.sorted { $0.key < $1.key }
            .map { "\($0)=\(PercentEncoding.encode($1))" }.joined(separator: "&")
        var request = HTTPClientRequest(
            method: operation.method,
            url: "\(scheme)//\(signer.host)\(path)\(query.isEmpty ? "" : "?")\(query)",
            headers: operation.headers, body: operation.body)
        (request.timeout, request.responseBytesMax) = (
            operation.timeout, operation.responseBytesMax
        )
        if let checksum = operation.checksum {
            request.headers.append(HTTPHeaderField("x-amz-checksum-crc32c", checksum))
        }
        do {
            var signer = signer
            signer.signsBody = operation.checksum == nil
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
            + (response.errorMessage.map { " The store's message is: \($0)" } ?? "")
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
