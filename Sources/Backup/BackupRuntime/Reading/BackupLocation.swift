package import BackupCore
internal import Bytes
internal import Model
package import Ports

/// The objects of one backup chain, according to a listing of the store.
package struct ChainListing: Sendable {
    package let number: Int64
    /// The sequence numbers of the objects in this backup chain, in ascending order.
    ///
    /// The last number can belong to a lost object. That happens if the chain's end pointer points past the last object
    /// that still exists. The number is included so that readers try to load the lost object and report it as missing.
    package fileprivate(set) var sequences: [Int64] = []
    /// The size in bytes of each backup object that exists, by sequence number.
    package fileprivate(set) var sizes: [Int64: Int64] = [:]
    /// The first backup object that is missing although later objects exist.
    package fileprivate(set) var missingObject: ObjectName?
    /// The targets of the end pointers, in ascending order.
    fileprivate(set) var endPointers: [ObjectName] = []

    package var lastSequence: Int64 { sequences.last ?? -1 }

    package var totalSize: Int64 { sizes.values.reduce(0, +) }

    /// Returns the elements of `sequences` that lie in `range`.
    func sequences(in range: Range<Int64>) -> ArraySlice<Int64> {
        let start = sequences.firstIndexAfter { $0 >= range.lowerBound }
        return sequences[start..<sequences.firstIndexAfter { $0 >= range.upperBound }]
    }

    package func name(_ sequence: Int64) -> ObjectName {
        ObjectName(chain: number, sequence: sequence)
    }

    fileprivate mutating func append(_ sequence: Int64) {
        if sequence != lastSequence + 1, missingObject == nil {
            missingObject = name(lastSequence + 1)
        }
        sequences.append(sequence)
    }
}

/// The parts of a backup object that have been read into memory: the manifest and the requested chunks.
package struct LoadedObject: Sendable {
    package let manifest: ObjectManifest
    package fileprivate(set) var chunks: [LogChunk] = []
    /// Maps the index of each corrupt chunk to its error. Only the requested chunks are checked. A corrupt chunk does
    /// not appear in `chunks`.
    fileprivate(set) var corruptChunks: [Int: BackupError] = [:]

    /// The error for the first corrupt chunk in this backup object, or nil if all requested chunks are intact.
    var damage: BackupError? { corruptChunks.min { $0.key < $1.key }?.value }
}

/// The location of a backup in an object store. Its methods run on `loop` and retry failed requests. The methods in
/// this file only read from the store.
package struct BackupLocation: Sendable {
    package typealias Completion<Value> = (Result<Value, BackupError>) -> Void
    /// A predicate that selects the chunks to read. It may run on any thread.
    package typealias ChunkFilter = @Sendable (ObjectManifest.Chunk) -> Bool

    /// The maximum number of attempts of a request. The delays between the attempts add up to about 25 seconds.
    private static let attemptsMax = 10
    /// The number of bytes that the first read of a backup object requests. This size is enough to read most manifests,
    /// or a whole small object, with one request.
    private static let firstReadBytes: Int64 = 128 << 10
    /// The size limit of a read of several chunks. The allocator maps new memory for each buffer of 4 MiB or more,
    /// which costs a page fault for each page.
    private static let readBytesMax = 3_900 << 10

    let store: any ObjectStorage
    let codec: ObjectCodec
    package let loop: any EventLoop
    /// How long a failing request is retried, measured from its first attempt. If the value is nil, only the number of
    /// attempts is limited.
    var retryTimeout: Duration?

    package init(_ store: any ObjectStorage, codec: ObjectCodec, loop: any EventLoop) {
        self.store = store
        self.codec = codec
        self.loop = loop
    }

    package var url: String { store.url }

    /// Returns the delay before the next attempt of a request that has failed `failures` times.
    static func backoff(after failures: Int) -> Duration {
        Duration.milliseconds(100).doubled(failures, upTo: .seconds(5))
    }

    /// Repeats a request until the request succeeds, fails permanently, has been attempted `attemptsMax` times or has
    /// failed for `retryTimeout`.
    func retrying<Value: Sendable>(
        failures: Int = 0, deadline: Instant? = nil,
        _ request:
            @escaping (@escaping @Sendable (Result<Value, ObjectStorageError>) -> Void) -> Void,
        then: @escaping (Result<Value, ObjectStorageError>) -> Void
    ) {
        let deadline = deadline ?? retryTimeout.map { loop.now + $0 }
        request(
            loop.callback { (result: Result<Value, ObjectStorageError>) in
                guard case .failure(let error) = result, error.isRetriable,
                    failures + 1 < Self.attemptsMax, deadline.map({ loop.now < $0 }) ?? true
                else { return then(result) }
                let next = loop.now + Self.backoff(after: failures)
                loop.scheduleTimer(at: min(next, deadline ?? next)) {
                    retrying(failures: failures + 1, deadline: deadline, request, then: then)
                }
            })
    }

    func failure(_ error: ObjectStorageError) -> BackupError {
        let remedy =
            switch error.kind {
            case .noSuchBucket: "Check that the URL names an existing bucket or directory."
            case .accessDenied, .missingCredentials: "Check the credentials and their permissions."
            case .unavailable, .tooManyRequests: "Check that the store is reachable and not full."
            case .noSuchKey, .alreadyExists, .unreadableContent, .rejected: "Check the URL."
            }
        let cause = error.description.hasSuffix(".") ? error.description : "\(error)."
        return BackupError("A request to \(url) failed: \(cause) \(remedy)")
    }

    /// Lists the backup chains in ascending order.
    ///
    /// A chain is listed even if only its end pointer remains.
    package func listChains(then: @escaping Completion<[ChainListing]>) {
        var chains: [Int64: ChainListing] = [:]
        // List the end pointers before the data objects. A running backup first writes a data object, and then a
        // pointer to that object. If the pointers were listed last, a new pointer could refer to an object that was
        // written after the data objects were listed. That object would wrongly appear to be missing.
        list(prefix: ObjectName.endPointerPrefix) { object in
            guard let name = ObjectName(endPointerKey: object.key) else { return }
            chains[name.chain, default: ChainListing(number: name.chain)].endPointers.append(name)
        } then: { result in
            guard case .success = result else { return then(result.noValue()) }
            list(prefix: ObjectName.keyPrefix) { object in
                guard let name = ObjectName(key: object.key) else { return }
                chains[name.chain, default: ChainListing(number: name.chain)].append(name.sequence)
                chains[name.chain]?.sizes[name.sequence] = object.size
            } then: { result in
                var sorted = chains.values.sorted { $0.number < $1.number }
                for (index, chain) in sorted.enumerated() {
                    guard let end = chain.endPointers.last?.sequence, end > chain.lastSequence
                    else { continue }
                    sorted[index].append(end)
                }
                then(result.map { sorted })
            }
        }
    }

    /// Passes each backup object whose key starts with `prefix` to `body`, in the order of the keys.
    private func list(
        prefix: String, after key: String? = nil, _ body: @escaping (ObjectSummary) -> Void,
        then: @escaping Completion<Void>
    ) {
        retrying({ store.list(prefix: prefix, after: key, completion: $0) }) {
            (result: Result<ObjectListing, ObjectStorageError>) in
            guard case .success(let page) = result else {
                return then(result.map { _ in () }.mapError(failure))
            }
            page.objects.forEach(body)
            guard page.isTruncated, let last = page.objects.last else { return then(.success(())) }
            list(prefix: prefix, after: last.key, body, then: then)
        }
    }

    /// Reads a range of a backup object. The result is shorter than the range if the object ends earlier.
    func read(_ name: ObjectName, _ range: Range<Int64>, then: @escaping Completion<SharedBytes>) {
        retrying({ store.read(name.description, range: range, completion: $0) }) {
            (result: Result<SharedBytes, ObjectStorageError>) in
            then(result.mapError { $0.kind == .noSuchKey ? .missing(name) : failure($0) })
        }
    }

    /// Reads a backup object's manifest and the chunks that `filter` selects, and verifies their checksums.
    ///
    /// If the manifest is corrupt, the call fails. If only chunks are corrupt, the call succeeds and lists them in
    /// `LoadedObject.corruptChunks`.
    package func load(
        _ name: ObjectName, chunks filter: @escaping ChunkFilter = { _ in false },
        then: @escaping Completion<LoadedObject>
    ) {
        func decode(_ start: SharedBytes) throws(BackupError) {
            let manifest = try codec.manifest(of: name, in: start)
            let end = try codec.manifestEnd(of: name, in: start)
            loadChunks(of: manifest, start: start, from: end, filter, then: then)
        }
        read(name, 0..<Self.firstReadBytes) { result in
            do throws(BackupError) {
                let start = try result.get()
                let end = try codec.manifestEnd(of: name, in: start)
                guard end > start.count else { return try decode(start) }
                read(name, 0..<Int64(end)) { result in
                    do throws(BackupError) { try decode(result.get()) } catch {
                        then(.failure(error))
                    }
                }
            } catch {
                then(.failure(error))
            }
        }
    }

    /// Reads the selected chunks with concurrent requests.
    private func loadChunks(
        of manifest: ObjectManifest, start: SharedBytes, from manifestEnd: Int,
        _ filter: ChunkFilter, then: @escaping Completion<LoadedObject>
    ) {
        let reads = manifest.reads(from: manifestEnd, bytesMax: Self.readBytesMax, of: filter)
        var object = LoadedObject(manifest: manifest)
        guard !reads.isEmpty else { return then(.success(object)) }
        var results = [Result<[LogChunk], BackupError>](repeating: .success([]), count: reads.count)
        var pendingCount = reads.count
        for (number, part) in reads.enumerated() {
            let decode: Completion<SharedBytes> = { bytes in
                results[number] = Result { () throws(BackupError) in
                    try codec.chunks(part.indexes, of: manifest, start: start, in: bytes.get()) {
                        object.corruptChunks[$0] = $1
                    }
                }
                pendingCount -= 1
                guard pendingCount == 0 else { return }
                then(
                    Result { () throws(BackupError) in
                        for result in results { object.chunks += try result.get() }
                        return object
                    })
            }
            if part.range.upperBound <= start.count {
                decode(.success(start[part.range]))
            } else if part.range.isEmpty {
                decode(.success(.empty))
            } else {
                let range = Int64(part.range.lowerBound)..<Int64(part.range.upperBound)
                read(manifest.name, range, then: decode)
            }
        }
    }
}
