internal import Bytes
internal import HTTPClient
internal import Model
internal import ObjectAccess
internal import Platform
internal import Ports
internal import Synchronization

/// An object store in an S3 bucket. Content that is larger than one part is sent as a multipart upload.
final class S3ObjectStore: BlockingObjectStore {
    /// The maximum number of parts of one upload, which is the limit of Amazon S3.
    private static let partsMax = 10_000

    private let location: S3Location
    private let partsInFlight: Int
    /// The configuration of the clients, or the reason why the environment variables are invalid.
    private let configuration: Result<S3Configuration, ObjectStorageError>
    private let environment: any ObjectStoreEnvironment & Sendable
    private let warn: @Sendable (String) -> Void
    /// The idle clients. A client is not thread-safe, so each request borrows a client from this pool.
    private let idleClients = ConditionMonitor<[S3Client]>([])
    private let hasUnverifiedUpload = Atomic(false)

    var verifiesUploads: Bool { !hasUnverifiedUpload.load(ordering: .acquiring) }

    convenience init(
        _ location: S3Location, connectionsMax: Int, partsInFlight: Int,
        warn: @escaping @Sendable (String) -> Void
    ) {
        let http = CurlHTTPClient(concurrencyMax: connectionsMax)
        self.init(
            location, partsInFlight: partsInFlight, variables: HostProcess.environment,
            environment: SystemEnvironment(http: http, warn: warn), warn: warn)
    }

    init(
        _ location: S3Location, partsInFlight: Int = 1, variables: [String: String],
        environment: any ObjectStoreEnvironment & Sendable,
        warn: @escaping @Sendable (String) -> Void
    ) {
        self.location = location
        self.partsInFlight = partsInFlight
        self.environment = environment
        self.warn = warn
        configuration = Result { () throws(ObjectStorageError) in
            try S3Configuration(location, variables: variables)
        }
    }

    func read(_ key: String, range: Range<Int64>) throws(ObjectStorageError) -> SharedBytes {
        let key = location.prefix + key
        let bytes = try withClient { client throws(ObjectStoreError) in
            try client.object(key, range: range)
        }
        guard let bytes else {
            throw ObjectStorageError(.noSuchKey, "The object \(url(of: key)) does not exist.")
        }
        return bytes
    }

    func write(_ key: String, content: any ObjectContent, mode: ObjectWriteMode)
        throws(ObjectStorageError)
    {
        let key = location.prefix + key
        var parts = PartReader(content, partSize: location.partSize)
        try parts.fill()
        let isWritten: Bool
        if parts.isAtLastPart {
            let body = parts.removePart()
            isWritten = try withClient { client throws(ObjectStoreError) in
                try client.putObject(key, body, mode: mode)
            }
        } else {
            isWritten = try writeInParts(key, from: &parts, mode: mode)
        }
        guard isWritten else {
            throw ObjectStorageError(.alreadyExists, "The object \(url(of: key)) already exists.")
        }
    }

    func delete(_ key: String) throws(ObjectStorageError) {
        try withClient { client throws(ObjectStoreError) in
            try client.deleteObject(location.prefix + key)
        }
    }

    func list(prefix: String, after key: String?) throws(ObjectStorageError) -> ObjectListing {
        let root = location.prefix
        let page = try withClient { client throws(ObjectStoreError) in
            try client.listObjects(prefix: root + prefix, after: key.map { root + $0 })
        }
        let objects = page.objects.map {
            ObjectSummary(
                key: String(decoding: $0.key.utf8.dropFirst(root.utf8.count), as: UTF8.self),
                size: $0.size, modificationTime: $0.modificationTime)
        }
        return ObjectListing(objects: objects, isTruncated: page.isTruncated)
    }

    /// Performs a multipart upload, and aborts it unless it succeeds. Returns false if `mode` is `createOnly` and the
    /// object exists.
    private func writeInParts(_ key: String, from parts: inout PartReader, mode: ObjectWriteMode)
        throws(ObjectStorageError) -> Bool
    {
        let client = try borrowClient()
        defer { returnClient(client) }
        let upload = try converting { () throws(ObjectStoreError) in try client.createUpload(key) }
        var isComplete = false
        defer { if !isComplete { abort(upload, of: key, with: client) } }
        var uploaded: [S3Client.UploadedPart] = []
        var bodies: [SharedBytes] = []
        while true {
            guard uploaded.count + bodies.count < Self.partsMax else {
                throw ObjectStorageError(
                    .rejected, "The object \(url(of: key)) has more than \(Self.partsMax) parts.")
            }
            let isLast = parts.isAtLastPart
            bodies.append(parts.removePart())
            if isLast || bodies.count >= partsInFlight {
                let first = uploaded.count + 1
                uploaded += try send(bodies, from: first, of: key, upload: upload, with: client)
                bodies = []
            }
            if isLast { break }
            try parts.fill()
        }
        isComplete = try converting { () throws(ObjectStoreError) in
            try client.completeUpload(key, upload: upload, parts: uploaded, mode: mode)
        }
        return isComplete
    }

    /// Uploads consecutive parts concurrently, and returns after all their requests have ended. The calling thread
    /// sends the first part, so a single part needs no other thread.
    private func send(
        _ bodies: [SharedBytes], from firstNumber: Int, of key: String, upload: String,
        with client: S3Client
    ) throws(ObjectStorageError) -> [S3Client.UploadedPart] {
        typealias Outcome = Result<S3Client.UploadedPart, ObjectStorageError>
        let outcomes = ConditionMonitor<[Int: Outcome]>([:])
        for index in bodies.indices.dropFirst() {
            let body = bodies[index]
            let work: @Sendable () -> Void = { [self] in
                let outcome = Outcome { () throws(ObjectStorageError) in
                    try withClient { other throws(ObjectStoreError) in
                        try other.uploadPart(key, upload: upload, number: firstNumber + index, body)
                    }
                }
                outcomes.changeAndWakeAll { $0[index] = outcome }
            }
            // If no thread can be started, the calling thread sends this part too.
            do { try SystemThread(name: "object-part", work).detach() } catch { work() }
        }
        let first = Outcome { () throws(ObjectStorageError) in
            try converting { () throws(ObjectStoreError) in
                try client.uploadPart(key, upload: upload, number: firstNumber, bodies[0])
            }
        }
        let others: [Int: Outcome] = outcomes.wait { $0.count == bodies.count - 1 ? $0 : nil }
        var parts = [try first.get()]
        for (_, outcome) in others.sorted(by: { $0.key < $1.key }) {
            parts.append(try outcome.get())
        }
        return parts
    }

    private func abort(_ upload: String, of key: String, with client: S3Client) {
        do { try client.abortUpload(key, upload: upload) } catch {
            guard error.cause != .noSuchUpload else { return }
            warn(
                "The multipart upload of \(url(of: key)) could not be aborted. \(error.message) "
                    + "Give the bucket a lifecycle rule that aborts incomplete multipart uploads.")
        }
    }

    private func url(of key: String) -> String { "s3://\(location.bucket)/\(key)" }

    private func borrowClient() throws(ObjectStorageError) -> S3Client {
        if let idle = idleClients.withLock({ $0.popLast() }) { return idle }
        return S3Client(try configuration.get(), environment: environment)
    }

    private func returnClient(_ client: S3Client) {
        if !client.areUploadsVerified { hasUnverifiedUpload.store(true, ordering: .releasing) }
        idleClients.withLock { $0.append(client) }
    }

    private func withClient<Value>(_ request: (S3Client) throws(ObjectStoreError) -> Value)
        throws(ObjectStorageError) -> Value
    {
        let client = try borrowClient()
        defer { returnClient(client) }
        return try converting { () throws(ObjectStoreError) in try request(client) }
    }

    private func converting<Value>(_ request: () throws(ObjectStoreError) -> Value)
        throws(ObjectStorageError) -> Value
    {
        do { return try request() } catch {
            let kind: ObjectStorageError.Kind =
                switch error.cause {
                case .noSuchBucket: .noSuchBucket
                case .cancelled, .unavailable, .incompleteResponse, .noSuchUpload: .unavailable
                case .missingCredentials: error.isRetriable ? .missingCredentials : .accessDenied
                case .invalidCredentials, .accessDenied, .roleNotAssumed, .proxyRejected:
                    error.isRetriable ? .unavailable : .accessDenied
                case .network, .signing, .clockSkew, .rejected:
                    error.isRetriable ? .unavailable : .rejected
                }
            throw ObjectStorageError(kind, error.message)
        }
    }
}

/// The host's clocks and an HTTP client. All requests of one store share the HTTP client's connections.
private struct SystemEnvironment: ObjectStoreEnvironment, Sendable {
    let http: CurlHTTPClient
    let warn: @Sendable (String) -> Void

    var uptime: Duration { SystemClock.monotonic() - Instant.zero }
    var currentTime: Timestamp { SystemClock.wall() }

    func perform(_ request: HTTPClientRequest, via proxy: HTTPProxy, isCancellable: Bool)
        throws(HTTPClientError) -> HTTPClientResponse?
    {
        try http.perform(request, via: proxy)
    }

    func reportFailedRefresh(_ error: ObjectStoreError) {
        warn("The AWS credentials could not be refreshed before they expire. \(error.message)")
    }
}
