internal import Bytes
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// The reason why a read from tiered storage cannot complete now.
enum ReadInterruption: Error {
    /// A download is in progress, and will wake the reader.
    case downloading
    /// The reader must try again at this time.
    case throttled(until: Instant)
    /// The reader needs the records at `positions`, but the cache lacks them from the position `missingFrom` on. No
    /// download has been started.
    case notCached(positions: Range<Int>, missingFrom: Int)
    /// The read has failed. The second value is the segment that could not be read, if a segment is the cause.
    case failed(RemoteLogFailure, RemoteSegmentMetadata? = nil)
}

/// A non-blocking reader of a remote segment. The reader gets its data from the `RemoteReadCache`
/// (docs/design/tiered-storage.md).
///
/// If the cache lacks the segment's manifest or an index, the reader starts the download automatically and throws. If
/// the cache lacks records, the caller must start the download with one of two methods:
///
/// - `download` covers at most one block (`RemoteReadCache.blockBytes`) per request to the object store.
/// - `readAhead` can cover several blocks per request.
///
/// Each download becomes one cache entry.
struct CachedSegment {
    /// A cache entry, and the positions that this reader takes from that entry.
    private struct Source {
        let positions: Range<Int>
        let records: DownloadedRecords
    }

    /// A byte range that a reader needs but has not loaded yet, and the cache entry that will supply that range.
    private struct MissingSource {
        let positions: Range<Int>
        let entry: Range<Int>
        /// True if the data for the cache entry `entry` is already in the cache or is being downloaded. False if the
        /// download has not started.
        let isCached: Bool
    }

    /// The delay before a reader tries again after the cache was full.
    private static let fullCacheBackoff = Duration.milliseconds(20)

    let metadata: RemoteSegmentMetadata
    private let objects: RemoteSegment
    private let service: RemoteLogService
    private let loop: any EventLoop
    /// The reader to wake after a download, or nil if the segment is only read ahead.
    var waiter: ReadWaiter?
    /// True if the Fetch request has already waited for records without receiving any (`RemoteReadRequest.hasWaited`).
    ///
    /// This flag matters when the cache is nearly full. A download could then evict cached records before any consumer
    /// has read them. Only a request that has already waited is allowed to evict unread records.
    var hasWaited = true
    /// The number of record bytes that this reader has requested from the object store, including unfinished downloads.
    private(set) var requestedBytes = 0
    /// The entries that this reader has used. Their positions do not overlap, so a response contains exactly the bytes
    /// that were verified, even if the cache replaces an entry during the read.
    private var sources: [Source] = []

    init(
        _ metadata: RemoteSegmentMetadata, of name: RemotePartitionName, service: RemoteLogService,
        loop: any EventLoop, waiter: ReadWaiter?
    ) {
        (self.metadata, self.service, self.loop, self.waiter) = (metadata, service, loop, waiter)
        objects = name.objects(of: metadata)
    }

    var size: Int { Int(metadata.size) }

    private func key(_ part: RemoteReadCache.Part) -> RemoteReadCache.Key {
        RemoteReadCache.Key(segment: metadata.id, part: part)
    }

    /// Returns a cache entry. If the entry is missing, `download` starts the request that produces it.
    private func value(
        of part: RemoteReadCache.Part, size: Int,
        download: (@escaping RemoteStorageManager.Completion<RemoteReadCache.Value>) -> Void
    ) throws(ReadInterruption) -> RemoteReadCache.Value {
        let (cache, key, loop) = (service.readCache, key(part), loop)
        switch cache.lookUp(key, size: size, waiter: waiter, now: loop.now) {
        case .finished(.success(let value)): return value
        case .finished(.failure(let failure)): throw .failed(failure, metadata)
        case .full: throw .throttled(until: loop.now + Self.fullCacheBackoff)
        case .loading: throw .downloading
        case .reserved:
            download { result in
                let outcome = result.mapError { RemoteLogFailure($0) }
                loop.post { cache.complete(key, with: outcome, now: loop.now) }
            }
            throw .downloading
        }
    }

    func manifest() throws(ReadInterruption) -> SegmentManifest {
        let found = try value(of: .manifest, size: 0) { done in
            service.storage.readManifest(of: objects) { done($0.map { .manifest($0) }) }
        }
        guard case .manifest(let manifest) = found, manifest.segmentSize == size else {
            throw corruption("its manifest has another size than its metadata", in: [.manifest])
        }
        return manifest
    }

    func index(_ kind: RemoteIndexKind) throws(ReadInterruption) -> SharedBytes {
        let manifest = try manifest()
        guard manifest.hasIndex(kind) else { return .empty }
        // With the default index interval, no index is larger than this estimate.
        let found = try value(of: .index(kind), size: size / 256) { done in
            service.storage.readIndex(kind, of: manifest) { done($0.map { .index($0) }) }
        }
        guard case .index(let bytes) = found else {
            preconditionFailure("an index consists of bytes")
        }
        return bytes
    }

    private func downloadRanges(_ manifest: SegmentManifest) -> DownloadRanges {
        let cache = service.readCache
        return DownloadRanges(
            segmentSize: size,
            preferredSizes: cache.downloadBytesMin...service.readAheadGroupBlocks
                * cache.blockBytes,
            chunkSize: manifest.isTransformed ? manifest.chunkSize : 1)
    }

    /// Returns the byte range of the cache entry that contains the byte `position`, or nil if there is no such entry.
    private func cachedRange(at position: Int, _ ranges: DownloadRanges) -> Range<Int>? {
        service.readCache.firstEntry(
            among: ranges.ranges(containing: position) + ranges.ends(from: position),
            of: metadata.id, now: loop.now)
    }

    /// Returns a byte range of the segment from the cache. If the range is missing, this method starts its download
    /// and throws. `positions` must be one of the segment's `DownloadRanges`.
    private func records(at positions: Range<Int>, _ manifest: SegmentManifest)
        throws(ReadInterruption) -> DownloadedRecords
    {
        let (offsets, cache) = (metadata.offsets, service.readCache)
        let found = try value(of: .records(positions), size: positions.count) { done in
            service.storage.readRange(positions, of: manifest) { result in
                let prepared = result.map { (chunks: [SharedBytes]) -> RemoteReadCache.Value in
                    .records(
                        DownloadedRecords(
                            chunks, at: positions.lowerBound, offsets: offsets,
                            pieceBytes: cache.pieceBytes, pool: cache.piecePool))
                }
                done(prepared)
            }
        }
        guard case .records(let downloaded) = found, downloaded.positions == positions else {
            throw corruption("its object is truncated", in: [.records(positions)])
        }
        return downloaded
    }

    private func source(at position: Int) -> Source? {
        sources.last { $0.positions.contains(position) }
    }

    /// Returns the entry from which this reader takes all of `positions`, or nil if there is no such entry.
    private func singleEntry(for positions: Range<Int>) -> DownloadedRecords? {
        guard let found = source(at: positions.lowerBound),
            positions.upperBound <= found.positions.upperBound
        else { return nil }
        return found.records
    }

    /// Looks up the cache entries that contain the byte range `positions` of the segment, and keeps them in `sources`
    /// for this reader. Throws `notCached` if an entry is missing.
    mutating func load(_ positions: Range<Int>) throws(ReadInterruption) {
        try load(positions, downloadBytes: nil)
    }

    /// Starts to download the part of the byte range `positions` that is not cached. If the reader must wait for the
    /// download, this method throws a `ReadInterruption` that gives the reason.
    ///
    /// - Parameter preferredBytes: The preferred download size. If fewer bytes are missing, the download is extended to
    ///   this size, provided that the cache has enough memory.
    mutating func download(_ positions: Range<Int>, preferredBytes: Int) throws(ReadInterruption) {
        try load(positions, downloadBytes: preferredBytes)
    }

    private mutating func load(_ positions: Range<Int>, downloadBytes: Int?)
        throws(ReadInterruption)
    {
        let manifest = try manifest()
        let ranges = downloadRanges(manifest)
        guard positions.count <= max(service.readCache.bytesMax / 2, 2 * ranges.smallestSize) else {
            throw corruption(
                "a batch claims \(positions.count) bytes, which is too large for "
                    + "remote.log.reader.cache.bytes", at: positions.prefix(1))
        }
        let missing = missingSources(of: positions, ranges, preferredBytes: downloadBytes ?? 0)
        if downloadBytes == nil, let first = missing.first(where: { !$0.isCached }) {
            throw .notCached(positions: positions, missingFrom: first.positions.lowerBound)
        }
        let needed = missing.map { (key: key(.records($0.entry)), size: $0.entry.count) }
        if manifest.isTransformed { try requireAdmission(of: needed, toRead: positions) }
        guard needed.count < 2 || service.readCache.makeSpace(for: needed, now: loop.now) else {
            throw .throttled(until: loop.now + Self.fullCacheBackoff)
        }
        var interruption: ReadInterruption?
        // All missing blocks are requested before the first interruption is thrown.
        for source in missing {
            do throws(ReadInterruption) {
                let downloaded = try records(at: source.entry, manifest)
                sources.append(Source(positions: source.positions, records: downloaded))
            } catch {
                if error.isDownloading, !source.isCached { requestedBytes += source.entry.count }
                interruption = interruption ?? error
            }
        }
        if let interruption { throw interruption }
    }

    /// Throws if the cache has too little free memory for a read.
    ///
    /// Before it throws, the method tries to free memory for other partitions. If the read starts in the middle of a
    /// cache entry, the method discards the entry's bytes before that position. This reader no longer needs these
    /// bytes.
    ///
    /// - Parameter needed: The chunks that the read requires, each with its cache key and size. A chunk is a compressed
    ///   or encrypted block of the segment.
    /// - Parameter positions: The byte range of the segment to read.
    private func requireAdmission(
        of needed: [(key: RemoteReadCache.Key, size: Int)], toRead positions: Range<Int>
    ) throws(ReadInterruption) {
        let (cache, start) = (service.readCache, positions.lowerBound)
        let size = needed.filter { !cache.contains($0.key) }.reduce(0) { $0 + $1.size }
        guard size > 0, !cache.admitsChunks(size: size, hasWaited: hasWaited, now: loop.now) else {
            return
        }
        if let records = source(at: start)?.records, records.positions.lowerBound < start {
            cache.keepEnd(of: records, in: metadata.id, from: start, now: loop.now)
        }
        // The cache has no space for the chunks, so the Fetch request must retry the read. Allow the first retry at
        // once, because a backoff could outlast the request's `fetch.max.wait.ms`. Only the later retries use the
        // backoff.
        throw .throttled(until: hasWaited ? loop.now + Self.fullCacheBackoff : loop.now)
    }

    /// Returns the ranges that `sources` lacks to cover `positions`, each with the range of its cache entry.
    private func missingSources(
        of positions: Range<Int>, _ ranges: DownloadRanges, preferredBytes: Int
    ) -> [MissingSource] {
        var missing: [MissingSource] = []
        var next = positions.lowerBound
        while next < positions.upperBound {
            if let known = source(at: next) {
                next = known.positions.upperBound
                continue
            }
            let start = next
            let wanted = max(
                preferredBytes - (start - positions.lowerBound), positions.upperBound - start)
            let sizeLimit = min(wanted, service.readCache.downloadBytes(now: loop.now))
            let cached = cachedRange(at: start, ranges)
            let entry = cached ?? ranges.download(at: start, sizeLimit: sizeLimit)
            next = entry.upperBound
            for later in sources where later.positions.lowerBound > start {
                next = min(next, later.positions.lowerBound)
            }
            missing.append(
                MissingSource(positions: start..<next, entry: entry, isCached: cached != nil))
        }
        return missing
    }

    /// Returns the bytes at `positions`, which must be a non-empty range within the segment.
    mutating func bytes(at positions: Range<Int>) throws(ReadInterruption) -> SharedBytes {
        if let entry = singleEntry(for: positions) { return entry.bytes(at: positions) }
        try load(positions)
        return SharedBytes(joining: slices(at: positions))
    }

    /// Returns true if a download thread has verified the checksum of the batch at `positions`, whose header this
    /// reader has read.
    func isVerifiedBatch(at positions: Range<Int>) -> Bool {
        singleEntry(for: positions)?.hasVerifiedBatch(at: positions.lowerBound) == true
    }

    /// Returns the bytes at `positions` for a response. This reader must have loaded these bytes.
    func slices(at positions: Range<Int>) -> [SharedBytes] {
        var found: [SharedBytes] = []
        var next = positions.lowerBound
        while next < positions.upperBound {
            guard let known = source(at: next) else {
                preconditionFailure("the bytes of a verified batch have been loaded")
            }
            let end = min(known.positions.upperBound, positions.upperBound)
            found += known.records.slices(at: next..<end)
            next = end
        }
        return found
    }

    /// Starts read-ahead downloads for the `count` bytes from `position` on. Returns false if the cache is full, or if
    /// the next download exceeds `credit`.
    ///
    /// A failure is not reported here, because the reader encounters it when it reaches the data.
    ///
    /// - Parameters:
    ///   - sizeLimit: The preferred maximum size of one download in bytes.
    ///   - credit: The number of bytes that may still be downloaded. Each download lowers the value.
    func readAhead(from position: Int, count: Int, sizeLimit: Int, credit: inout Int) -> Bool {
        var copy = self
        copy.waiter = nil
        let manifest: SegmentManifest
        do throws(ReadInterruption) {
            manifest = try copy.manifest()
        } catch {
            return error.isDownloading
        }
        let ranges = downloadRanges(manifest)
        var next = position
        while next < min(position + count, size) {
            let cached = cachedRange(at: next, ranges)
            let entry = cached ?? ranges.download(at: next, sizeLimit: sizeLimit)
            guard entry.upperBound <= position + count else { break }
            guard cached != nil || entry.count <= credit else { return false }
            next = entry.upperBound
            do throws(ReadInterruption) {
                _ = try copy.records(at: entry, manifest)
            } catch {
                guard error.isDownloading else { return false }
                if cached == nil { credit -= entry.count }
            }
        }
        return true
    }

    /// Returns the byte ranges of all possible cache entries that overlap `positions`. This method does not check
    /// whether these entries are currently cached.
    ///
    /// Each cache entry holds one download from the segment. Downloads have various sizes, so the same byte can belong
    /// to several possible entries.
    private func entryRanges(overlapping positions: Range<Int>) throws(ReadInterruption)
        -> [Range<Int>]
    {
        let ranges = downloadRanges(try manifest())
        return ranges.ranges(overlapping: positions) + ranges.ends(from: positions.lowerBound)
    }

    /// Allows the cache to evict the entries that a reader no longer needs after it has read the byte range
    /// `positions`.
    func release(_ positions: Range<Int>) throws(ReadInterruption) {
        for entry in try entryRanges(overlapping: positions)
        where entry.upperBound <= positions.upperBound {
            service.readCache.release(key(.records(entry)))
        }
    }

    /// Allows the cache to evict this segment's manifest and transaction index. The search for aborted transactions
    /// calls this method after it has read the index, so that the indexes of later segments fit into the cache.
    func releaseTransactionIndex() {
        service.readCache.release(key(.manifest))
        service.readCache.release(key(.index(.transaction)))
    }

    /// Discards the cached bytes at `positions` and directly after them, and returns the failure that describes their
    /// corruption.
    func corruption(_ reason: String, at positions: Range<Int>) -> ReadInterruption {
        do throws(ReadInterruption) {
            let suspect = positions.lowerBound..<min(positions.upperBound + 1, size)
            return corruption(
                reason, in: try entryRanges(overlapping: suspect).map { .records($0) })
        } catch {
            return error
        }
    }

    /// Discards cached parts, and returns the failure that describes their corruption.
    func corruption(_ reason: String, in parts: [RemoteReadCache.Part]) -> ReadInterruption {
        let object = service.storage.keys.key(.log, of: objects.name)
        let failure = RemoteLogFailure(
            .corrupt, "The remote segment \(object) is corrupt: \(reason).")
        service.readCache.invalidate(parts.map(key), because: failure, now: loop.now)
        return .failed(failure, metadata)
    }
}

extension ReadInterruption {
    fileprivate var isDownloading: Bool { if case .downloading = self { true } else { false } }
}
