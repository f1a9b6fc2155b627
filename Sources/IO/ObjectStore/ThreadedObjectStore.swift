public import Bytes
public import ObjectAccess
internal import Platform
public import Ports
internal import Synchronization

/// The limits of a `ThreadedObjectStore`. Each kind of request has its own threads and its own queue.
public struct ObjectStoreLimits: Hashable, Sendable {
    /// The maximum number of concurrent reads.
    public var readThreads = 10
    /// The maximum number of concurrent uploads.
    public var writeThreads = 10
    /// The maximum number of parts that one multipart upload to S3 sends at once. Each of these parts is in memory.
    public var partsInFlight = 1
    /// The maximum number of concurrent deletions and listings.
    public var maintenanceThreads = 4
    /// The maximum number of requests of one kind that wait for a thread. Further requests fail with `tooManyRequests`.
    public var queuedRequests = 1_000
    /// True if the threads that send requests to the object store have a lower scheduling priority than the rest of the
    /// process (docs/design/tiered-storage.md).
    public var hasLowPriority = false

    public init() {}
}

/// The blocking form of `ObjectStorage`, whose methods have the same meaning. Several threads call them concurrently.
protocol BlockingObjectStore: Sendable {
    func read(_ key: String, range: Range<Int64>) throws(ObjectStorageError) -> SharedBytes
    func write(_ key: String, content: any ObjectContent, mode: ObjectWriteMode)
        throws(ObjectStorageError)
    func delete(_ key: String) throws(ObjectStorageError)
    func list(prefix: String, after key: String?) throws(ObjectStorageError) -> ObjectListing
    /// True if the store has confirmed the checksum of every upload that has succeeded.
    var verifiesUploads: Bool { get }
}

extension BlockingObjectStore {
    var verifiesUploads: Bool { false }
}

extension ObjectListing {
    /// The maximum number of objects in one page.
    static let pageSize = 1_000
}

/// The implementation of `ObjectStorage` for S3 and for directories. It runs blocking requests on bounded thread pools.
///
/// Reads, uploads and other requests use separate pools, so a read never waits for a long upload
/// (docs/design/tiered-storage.md).
public final class ThreadedObjectStore: ObjectStorage {
    /// The requests whose completions have not run.
    private struct PendingRequests {
        var isShutDown = false
        var nextID = 0
        var failureHandlers: [Int: @Sendable (ObjectStorageError) -> Void] = [:]
    }

    /// A wrapper for the content of an upload. After a shutdown, it fails the upload at the next piece.
    private final class InterruptibleContent: ObjectContent {
        private let content: any ObjectContent
        private let store: ThreadedObjectStore

        init(_ content: any ObjectContent, store: ThreadedObjectStore) {
            (self.content, self.store) = (content, store)
        }

        func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
            guard !store.pending.withLock({ $0.isShutDown }) else { throw store.shutDownError }
            return try content.nextPiece()
        }
    }

    public let url: String
    private let backend: any BlockingObjectStore
    private let readers: BoundedWorkerPool
    private let writers: BoundedWorkerPool
    private let maintainers: BoundedWorkerPool
    /// The thread that completes rejected requests, because a completion must not run on the caller's event loop.
    private let rejections = WorkerPool(name: "object-reject", threadsMax: 1)
    private let pending = Mutex(PendingRequests())

    /// Creates a store without performing I/O, starting a thread or loading libcurl.
    ///
    /// - Parameters:
    ///   - bypassesPageCache: Whether uploads to a directory use direct I/O. It has no effect on S3.
    ///   - warn: Receives problems that do not fail a request, such as a failed cleanup. It may run on any thread.
    public convenience init(
        _ location: ObjectStoreLocation, limits: ObjectStoreLimits = ObjectStoreLimits(),
        bypassesPageCache: Bool = false, warn: @escaping @Sendable (String) -> Void
    ) {
        let backend: any BlockingObjectStore =
            switch location {
            case .directory(let path):
                DirectoryObjectStore(root: path, bypassesPageCache: bypassesPageCache, warn: warn)
            case .s3(let bucket):
                S3ObjectStore(
                    bucket,
                    connectionsMax: limits.readThreads + limits.writeThreads
                        + limits.maintenanceThreads, partsInFlight: limits.partsInFlight,
                    warn: warn)
            }
        self.init(url: location.description, backend: backend, limits: limits)
    }

    init(url: String, backend: any BlockingObjectStore, limits: ObjectStoreLimits) {
        func makePool(_ name: String, threads: Int) -> BoundedWorkerPool {
            BoundedWorkerPool(
                name: name, threadsMax: threads, pendingMax: threads + limits.queuedRequests,
                hasLowPriority: limits.hasLowPriority)
        }
        self.url = url
        self.backend = backend
        readers = makePool("object-read", threads: limits.readThreads)
        writers = makePool("object-write", threads: limits.writeThreads)
        maintainers = makePool("object-list", threads: limits.maintenanceThreads)
    }

    public func read(
        _ key: String, range: Range<Int64>, completion: @escaping Completion<SharedBytes>
    ) {
        precondition(!range.isEmpty && range.lowerBound >= 0, "the byte range is empty or negative")
        submit(to: readers, completion) { [backend] () throws(ObjectStorageError) in
            try ObjectKey.validate(key)
            return try backend.read(key, range: range)
        }
    }

    public func write(
        _ key: String, content: any ObjectContent, mode: ObjectWriteMode,
        completion: @escaping Completion<Void>
    ) {
        let content = InterruptibleContent(content, store: self)
        submit(to: writers, completion) { [backend] () throws(ObjectStorageError) in
            try ObjectKey.validate(key)
            try backend.write(key, content: content, mode: mode)
        }
    }

    public func delete(_ key: String, completion: @escaping Completion<Void>) {
        submit(to: maintainers, completion) { [backend] () throws(ObjectStorageError) in
            try ObjectKey.validate(key)
            try backend.delete(key)
        }
    }

    public func list(
        prefix: String, after key: String?, completion: @escaping Completion<ObjectListing>
    ) {
        submit(to: maintainers, completion) { [backend] () throws(ObjectStorageError) in
            try backend.list(prefix: prefix, after: key)
        }
    }

    /// True if the store has confirmed the checksum of every upload that has succeeded. The value is false for a store
    /// that is backed by a local directory.
    public var verifiesUploads: Bool { backend.verifiesUploads }

    /// Resizes the reader thread pool and the upload thread pool. Requests in progress are not interrupted.
    public func resizeThreadPools(readThreads: Int, writeThreads: Int) {
        readers.resize(threadsMax: readThreads)
        writers.resize(threadsMax: writeThreads)
    }

    /// Fails all queued, running and later requests with `unavailable`, without waiting for the store.
    ///
    /// A running request may still take effect. Its thread does not keep the process alive.
    public func shutDown() {
        let handlers = pending.withLock { pending in
            pending.isShutDown = true
            defer { pending.failureHandlers = [:] }
            return pending.failureHandlers.sorted { $0.key < $1.key }.map(\.value)
        }
        for handler in handlers { rejections.run { [shutDownError] in handler(shutDownError) } }
    }

    private var shutDownError: ObjectStorageError {
        ObjectStorageError(.unavailable, "The client of \(url) has been shut down.")
    }

    private func submit<Value>(
        to pool: BoundedWorkerPool, _ completion: @escaping Completion<Value>,
        request: @escaping @Sendable () throws(ObjectStorageError) -> Value
    ) {
        let id = pending.withLock { pending -> Int? in
            guard !pending.isShutDown else { return nil }
            pending.nextID += 1
            pending.failureHandlers[pending.nextID] = { completion(.failure($0)) }
            return pending.nextID
        }
        guard let id else {
            return rejections.run { [shutDownError] in completion(.failure(shutDownError)) }
        }
        let isQueued = pool.submit { [self] in
            guard !pending.withLock({ $0.isShutDown }) else { return }
            let result = Result(catching: request)
            if claimCompletion(of: id) { completion(result) }
        }
        guard !isQueued, claimCompletion(of: id) else { return }
        let cause = "\(pool.pendingMax) requests to \(url) are already pending."
        rejections.run { completion(.failure(ObjectStorageError(.tooManyRequests, cause))) }
    }

    /// Returns true if the caller must run the request's completion, and false if a shutdown has already run it.
    private func claimCompletion(of id: Int) -> Bool {
        pending.withLock { $0.failureHandlers.removeValue(forKey: id) } != nil
    }
}
