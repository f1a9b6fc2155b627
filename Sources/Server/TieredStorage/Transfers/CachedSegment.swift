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
    case failed(RemoteLogFailure)
}

/// A view of a remote segment through the `RemoteReadCache`. Each method returns immediately. If data is not cached,
/// the method starts its download and throws.
struct CachedSegment {
    /// The delay before a reader tries again after the cache was full.
    private static let fullCacheBackoff = Duration.milliseconds(20)

    let metadata: RemoteSegmentMetadata
    private let objects: RemoteSegment
    private let service: RemoteLogService
    private let loop: any EventLoop
    /// The reader to wake after a download, or nil if the segment is only read ahead.
    var waiter: ReadWaiter?
    /// The block that was used last, so that a sequence of batches needs one lookup.
    private var currentBlock: (positions: Range<Int>, bytes: SharedBytes)?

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
        case .finished(.failure(let failure)): throw .failed(failure)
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
            service.storage.readIndex(kind, of: manifest) { done($0.map { .bytes($0) }) }
        }
        guard case .bytes(let bytes) = found else {
            preconditionFailure("an index consists of bytes")
        }
        return bytes
    }

    /// Returns the size of the blocks in which the segment is downloaded. A block consists of whole chunks if the
    /// chunks are compressed or encrypted.
    private func blockSize(_ manifest: SegmentManifest) -> Int {
        let preferred = service.readCache.blockBytes
        guard manifest.isTransformed else { return preferred }
        return max(preferred / manifest.chunkSize, 1) * manifest.chunkSize
    }

    private func block(_ index: Int, _ manifest: SegmentManifest) throws(ReadInterruption)
        -> (positions: Range<Int>, bytes: SharedBytes)
    {
        let start = index * blockSize(manifest)
        let positions = start..<min(start + blockSize(manifest), size)
        let found = try value(of: .block(index), size: positions.count) { done in
            service.storage.readRange(positions, of: manifest) { result in
                done(result.map { .bytes(Self.joined($0)) })
            }
        }
        guard case .bytes(let bytes) = found, bytes.count == positions.count else {
            throw corruption("its object is truncated", in: [.block(index)])
        }
        return (positions, bytes)
    }

    /// Returns the bytes at `positions`, which must be a non-empty range within the segment.
    mutating func bytes(at positions: Range<Int>) throws(ReadInterruption) -> SharedBytes {
        if let (held, bytes) = currentBlock, held.lowerBound <= positions.lowerBound,
            positions.upperBound <= held.upperBound
        {
            let start = positions.lowerBound - held.lowerBound
            return bytes[start..<start + positions.count]
        }
        let manifest = try manifest()
        let step = blockSize(manifest)
        guard positions.count <= max(service.readCache.bytesMax / 2, 2 * step) else {
            throw corruption(
                "a batch claims \(positions.count) bytes, which is too large for "
                    + "remote.log.reader.cache.bytes", at: positions.prefix(1))
        }
        var pieces: [SharedBytes] = []
        var interruption: ReadInterruption?
        // All missing blocks are requested before the first interruption is thrown.
        for index in positions.lowerBound / step...(positions.upperBound - 1) / step {
            do throws(ReadInterruption) {
                let (held, bytes) = try block(index, manifest)
                let wanted = positions.clamped(to: held)
                let start = wanted.lowerBound - held.lowerBound
                pieces.append(bytes[start..<start + wanted.count])
                currentBlock = (held, bytes)
            } catch {
                interruption = interruption ?? error
            }
        }
        if let interruption { throw interruption }
        return Self.joined(pieces)
    }

    /// Starts the downloads for at most `count` bytes from `position` on. Returns false if the cache is full.
    ///
    /// A failure is not reported here, because the reader encounters it when it reaches the data.
    func readAhead(from position: Int, count: Int) -> Bool {
        var copy = self
        copy.waiter = nil
        let manifest: SegmentManifest
        do throws(ReadInterruption) {
            manifest = try copy.manifest()
        } catch {
            return error.isDownloading
        }
        let (step, end) = (blockSize(manifest), min(position + count, size))
        for start in stride(from: position / step * step, to: end, by: step) {
            do throws(ReadInterruption) {
                _ = try copy.block(start / step, manifest)
            } catch {
                guard error.isDownloading else { return false }
            }
        }
        return true
    }

    /// Allows the eviction of the blocks that a reader has finished with after reading `positions`.
    func release(_ positions: Range<Int>) throws(ReadInterruption) {
        let step = blockSize(try manifest())
        let end = (positions.upperBound + (positions.upperBound == size ? step - 1 : 0)) / step
        for index in positions.lowerBound / step..<end {
            service.readCache.release(key(.block(index)))
        }
    }

    /// Discards the cached blocks at `positions`, and returns the failure that describes their corruption.
    func corruption(_ reason: String, at positions: Range<Int>) -> ReadInterruption {
        do throws(ReadInterruption) {
            let step = blockSize(try manifest())
            let blocks = positions.lowerBound / step...positions.upperBound / step
            return corruption(reason, in: blocks.map { .block($0) })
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
        return .failed(failure)
    }

    static func joined(_ pieces: [SharedBytes]) -> SharedBytes {
        if pieces.count == 1 { return pieces[0] }
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        return writer.finish()
    }
}

extension ReadInterruption {
    fileprivate var isDownloading: Bool { if case .downloading = self { true } else { false } }
}
