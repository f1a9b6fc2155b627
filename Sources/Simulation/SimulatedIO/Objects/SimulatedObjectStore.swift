public import Bytes
public import Model
public import Ports

/// A simulated object store bucket, which runs in virtual time and is shared by several simulated processes.
///
/// Each request has a delay, then takes effect atomically, and its response has another delay. A request that was sent
/// takes effect even if its process ends. All delays and faults derive from the store's seed.
public final class SimulatedObjectStore: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The delays and the probabilities of faults. The default is a healthy store.
    public struct Faults: Hashable, Sendable {
        /// The time between a request and its response, in microseconds.
        public var latency = 2_000...30_000
        /// The percentage of requests that fail without taking effect.
        public var failurePercent = 0
        /// The percentage of requests that take effect, but fail as if they had timed out.
        public var lostResponsePercent = 0
        /// The percentage of uploads and deletions that fail as if they had timed out, and take effect later.
        public var lateWritePercent = 0
        /// The time between the failure of a late write and its effect, in microseconds.
        public var lateWriteDelay = 100_000...20_000_000

        public init() {}
    }

    /// The maximum number of objects in one page of a listing. A small value makes callers request several pages.
    public var pageSize = 1_000
    /// True if every listing returns its first page, as a store does that ignores the `start-after` parameter.
    public var repeatsFirstPage = false
    public var faults = Faults()
    /// While this value is set, every request that reaches the store fails with this kind of error.
    public var outage: ObjectStorageError.Kind?
    /// While this value is set, listings omit the objects that were written after this time, as an eventually
    /// consistent store may do.
    public var listingTime: Timestamp?
    /// Called after an upload or a deletion has taken effect. The content is nil for a deletion.
    public var onChange: ((_ key: String, _ newContent: SharedBytes?) -> Void)?
    /// Called when a deletion finds no object.
    public var onEmptyDeletion: ((_ key: String) -> Void)?
    /// Called when a download reaches the store.
    public var onRead: ((_ key: String, _ range: Range<Int64>) -> Void)?
    /// The number of requests that have reached the store.
    public private(set) var requestCount = 0
    /// The keys of the uploads and deletions that have timed out, but will still take effect.
    public private(set) var pendingLateWrites: [String] = []

    private let time: VirtualTime
    private var random: PRNG
    private var objects: [String: (content: SharedBytes, modificationTime: Timestamp)] = [:]

    public init(time: VirtualTime, seed: UInt64) {
        self.time = time
        random = PRNG(seed: seed)
    }

    /// Returns the port through which `process` uses this store. No completion runs after the process has ended.
    public func client(for process: SimulatedProcess) -> any ObjectStorage {
        SimulatedObjectStoreClient(store: self, process: process)
    }

    /// The keys of all objects, sorted by their UTF-8 bytes.
    public var keys: [String] { objects.keys.sorted { $0.compareBytes(to: $1) < 0 } }

    /// The content of an object. Setting it corrupts, creates or removes the object without calling `onChange`.
    public subscript(key: String) -> SharedBytes? {
        get { objects[key]?.content }
        set { objects[key] = newValue.map { ($0, time.wallTime) } }
    }

    // MARK: Requests

    /// Returns the one-way network delay of a request or a response.
    func randomTravelTime() -> Duration {
        .microseconds(Int.random(in: faults.latency, using: &random) / 2)
    }

    /// Handles a request that has reached the store, and returns the result that the client receives.
    ///
    /// - Parameter changedKey: The key of the object that the request uploads or deletes, or nil if it only reads.
    func handle<Value>(
        _ request: String, changing changedKey: String?,
        effect: @escaping () -> Result<Value, ObjectStorageError>
    ) -> Result<Value, ObjectStorageError> {
        func failure(_ kind: ObjectStorageError.Kind, _ cause: String)
            -> Result<Value, ObjectStorageError>
        {
            .failure(ObjectStorageError(kind, "The simulated request \(request) \(cause)."))
        }
        requestCount += 1
        time.trace.record(.arrival, UInt64(requestCount), UInt64(objects.count), at: time.now)
        if let outage { return failure(outage, "failed during an outage") }
        if happens(faults.failurePercent) { return failure(.unavailable, "failed") }
        if let changedKey, happens(faults.lateWritePercent) {
            pendingLateWrites.append(changedKey)
            let delay = Int.random(in: faults.lateWriteDelay, using: &random)
            time.schedule(after: .microseconds(delay)) { [self] in
                if let index = pendingLateWrites.firstIndex(of: changedKey) {
                    pendingLateWrites.remove(at: index)
                }
                _ = effect()
            }
            return failure(.unavailable, "timed out")
        }
        let result = effect()
        return happens(faults.lostResponsePercent) ? failure(.unavailable, "timed out") : result
    }

    private func happens(_ percent: Int) -> Bool {
        percent > 0 && Int.random(in: 0..<100, using: &random) < percent
    }

    func read(_ key: String, range: Range<Int64>) -> Result<SharedBytes, ObjectStorageError> {
        onRead?(key, range)
        guard let content = self[key] else {
            return .failure(ObjectStorageError(.noSuchKey, "The object \(key) does not exist."))
        }
        let present = range.clamped(to: 0..<Int64(content.count))
        return .success(content[Int(present.lowerBound)..<Int(present.upperBound)])
    }

    /// Stores an object, or deletes it if `content` is nil.
    func change(_ key: String, to content: SharedBytes?, mode: ObjectWriteMode)
        -> Result<Void, ObjectStorageError>
    {
        let exists = objects[key] != nil
        guard mode == .overwrite || !exists else {
            return .failure(ObjectStorageError(.alreadyExists, "The object \(key) already exists."))
        }
        self[key] = content
        if exists || content != nil { onChange?(key, content) } else { onEmptyDeletion?(key) }
        return .success(())
    }

    func list(prefix: String, after lastKey: String?) -> ObjectListing {
        let lastKey = repeatsFirstPage ? nil : lastKey
        let latest = listingTime ?? Timestamp(Int64.max)
        let matches = objects.filter { key, object in
            guard object.modificationTime <= latest else { return false }
            return key.utf8.starts(with: prefix.utf8) && key.compareBytes(to: lastKey ?? "") > 0
        }
        let page = matches.sorted { $0.key.compareBytes(to: $1.key) < 0 }.prefix(pageSize).map {
            ObjectSummary(
                key: $0.key, size: Int64($0.value.content.count),
                modificationTime: $0.value.modificationTime)
        }
        return ObjectListing(objects: page, isTruncated: matches.count > pageSize)
    }
}
