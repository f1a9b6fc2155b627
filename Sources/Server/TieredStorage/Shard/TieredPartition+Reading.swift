internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import Records
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The progress of a search for the aborted transactions that overlap a read.
struct AbortedTransactionSearch {
    /// The offset at which the search for abort markers continues.
    var offset: Offset
    var found: [AbortedTransaction] = []
}

/// A cache of all aborted transactions whose abort markers are in a range of remote offsets.
///
/// Each read inside a long transaction must search the transaction indexes up to the end of that transaction. With this
/// cache, a sequential reader downloads these indexes once instead of once per read, even if the indexes do not fit
/// into the `RemoteReadCache`.
struct ScannedAborts {
    private static let transactionsMax = 1_024

    private(set) var offsets: Range<Offset>
    private(set) var transactions: [AbortedTransaction] = []

    init(at offset: Offset) { offsets = offset..<offset }

    /// Appends the offset range `next` to the cached range. Does nothing if `next` does not start at the end of the
    /// cached range. Also does nothing if the number of cached transactions plus `added.count` exceeds
    /// `transactionsMax`.
    ///
    /// - Parameter added: The aborted transactions to cache. Only the transactions whose abort markers lie in `next`
    ///   are stored.
    mutating func extend(by next: Range<Offset>, _ added: [AbortedTransaction]) {
        guard next.lowerBound == offsets.upperBound,
            transactions.count + added.count <= Self.transactionsMax
        else { return }
        offsets = offsets.lowerBound..<next.upperBound
        transactions += added.filter { next.contains($0.lastOffset) }
    }
}

/// The methods that read records from tiered storage.
///
/// A read never waits, and uses only cached data. If data is missing from the cache, the read requests a download and
/// returns `pending`. When the download has finished, the reader is woken and repeats the read. One fetch request can
/// therefore wait for the downloads of many partitions at the same time.
extension TieredPartition {
    private static let quotaSetting = "remote.log.manager.fetch.max.bytes.per.second"
    /// The maximum number of read positions that the partition remembers.
    private static let cursorsMax = 1_024
    /// The maximum number of interrupted searches for aborted transactions that the partition remembers.
    private static let abortSearchesMax = 64
    /// The maximum number of segments that read-ahead covers.
    private static let readAheadSegmentsMax = 16

    /// Reads remote records from the cache, and adds the downloads that the reader needs next to `downloads`.
    func read(_ request: RemoteReadRequest, requesting downloads: FetchDownloads)
        -> RemoteReadResult
    {
        var end = request.offsets.lowerBound
        defer { addReader(at: end, to: downloads) }
        guard request.maxBytes > 0 || request.minOneBatch else {
            return .records(RemoteRecords(end: end))
        }
        do throws(ReadInterruption) {
            let time = context.throttle(0, by: service.fetchQuota, rate: Self.quotaSetting)
            guard time <= context.loop.now else { throw .throttled(until: time) }
            let records = try records(for: request, requesting: downloads)
            end = records.end
            if !records.pieces.isEmpty { downloads.isProgressing = true }
            _ = context.throttle(
                records.byteCount, by: service.fetchQuota, rate: Self.quotaSetting)
            metrics.count(MetricCatalog.remoteFetchRequests)
            metrics.count(MetricCatalog.remoteFetchBytes, records.byteCount)
            readFailure = nil
            return .records(records)
        } catch {
            guard wait(after: error) else { return .failed }
            if case .notCached = error { return .pending }
            downloads.isProgressing = true
            return .pending
        }
    }

    /// Reports to `downloads` how many bytes the consumer has already read from this partition's remote segments. The
    /// more the consumer has read, the more bytes a fetch is allowed to download from tiered storage in advance.
    ///
    /// - Parameter offset: The offset at which the partition's next read starts.
    private func addReader(at offset: Offset, to downloads: FetchDownloads) {
        let (topic, now) = (name.key.topicID, context.loop.now)
        if let cursor = knownCursor(for: offset) {
            if partition.isOnlyRemote(offset) {
                downloads.addReader(at: cursor)
            } else {
                manager.finishedReads[topic, default: FinishedReads()].add(
                    cursor.sequentialBytes, upTo: service.readCache.bytesMax / 4, at: now)
            }
        }
        downloads.finishedBytes = max(
            downloads.finishedBytes, manager.finishedReads[topic]?.bytes(at: now) ?? 0)
    }

    /// Handles an interrupted read. If the read can continue later, this method arranges for the readers to be woken
    /// and returns true. If the read has failed, this method reports the failure and returns false.
    func wait(after interruption: ReadInterruption) -> Bool {
        switch interruption {
        case .failed(let failure, let segment):
            metrics.count(MetricCatalog.remoteFetchRequests)
            metrics.count(MetricCatalog.remoteFetchErrors)
            readFailure = report(failure, "read")
            unreadableSegment = failure.damage == nil ? nil : segment
            verifySuspectSegments()
            return false
        case .throttled(let time) where time < wakeTime:
            wakeTime = time
            context.loop.scheduleTimer(at: time) { [self] in
                wakeTime = .distantFuture
                wakeReaders()
            }
        case .throttled, .downloading, .notCached: break
        }
        isReadPending = true
        return true
    }

    func wakeReaders() {
        guard isReadPending, !context.isClosed else { return }
        isReadPending = false
        partition.remoteReadFinished()
        let searches = waitingSearches
        waitingSearches = []
        for resume in searches { resume() }
    }

    /// Returns the part of a remote segment that starts at `offset`. Throws if the metadata is still loading, or if no
    /// segment contains the offset.
    func part(at offset: Offset, in remote: RemoteLog) throws(ReadInterruption) -> RemoteLog.Part {
        if let part = remote.part(at: offset) { return part }
        if !isLoaded, loading.failure == nil { throw .downloading }
        if recovering.isRunning, recovering.failure == nil, lacksAttachedSegments {
            throw .downloading
        }
        throw .failed(
            loading.failure
                ?? RemoteLogFailure(
                    .metadata,
                    "\(RemoteLogMetadataTopic.name) has no segment with offset \(offset.rawValue)."
                ))
    }

    func cached(_ segment: RemoteSegmentMetadata) -> CachedSegment {
        CachedSegment(segment, of: name, service: service, loop: context.loop, waiter: waiter)
    }

    /// Returns batches from one remote segment, and starts the downloads that the caller needs next. This method serves
    /// reads other than Fetch requests, such as the search for an offset by timestamp.
    func records(for request: RemoteReadRequest) throws(ReadInterruption) -> RemoteRecords {
        let downloads = manager.makeDownloads()
        defer { downloads.start() }
        return try records(for: request, requesting: downloads)
    }

    /// Returns batches from one segment. The result is empty only if the first batch exceeds a limit of the request.
    private func records(for request: RemoteReadRequest, requesting downloads: FetchDownloads)
        throws(ReadInterruption) -> RemoteRecords
    {
        let remote = remoteLog()
        var offset = request.offsets.lowerBound
        while offset < remote.localOffsets.lowerBound {
            let part = try part(at: offset, in: remote)
            var segment = cached(part.segment)
            segment.hasWaited = request.hasWaited
            do throws(ReadInterruption) {
                if let records = try records(of: part, from: &segment, in: remote, for: request) {
                    if !records.pieces.isEmpty {
                        downloads.readAheads.append { [self] credit in
                            readAhead(in: part, from: records.end, remote, credit: credit)
                        }
                    }
                    return records
                }
            } catch {
                if case .notCached(let positions, let missingFrom) = error {
                    downloads.misses.append(
                        miss(of: positions, from: missingFrom, in: segment, at: offset))
                }
                throw error
            }
            // The segment has no batch at or above `offset`, because compaction removed these offsets before the topic
            // became tiered. Continue with the next segment.
            offset = part.offsets.upperBound
        }
        return try readingLocalLog { () throws(LogError) in
            let slice = try partition.log.read(
                from: offset, upTo: request.offsets.upperBound, maxBytes: request.maxBytes,
                minOneBatch: request.minOneBatch)
            var records = RemoteRecords(end: slice.end)
            records.pieces = try [slice.load()].filter { !$0.isEmpty }
            records.abortedTransactions = try partition.log.abortedTransactions(
                from: offset, to: slice.end)
            return records
        }
    }

    /// Returns a download request for the byte range `positions` of the segment.
    ///
    /// - Parameter missingFrom: The position of the first byte that the reader needs and that is not in the cache.
    /// - Parameter offset: The reader's fetch offset. The partition stores each reader's state in `cursors`, with this
    ///   offset as the key.
    private func miss(
        of positions: Range<Int>, from missingFrom: Int, in segment: CachedSegment,
        at offset: Offset
    ) -> FetchDownloads.Miss {
        // Update `unreadBytes`, the number of bytes that were downloaded for this reader and that it has not read yet.
        // The cache may have evicted some of these bytes, so count only the bytes from the reader's position up to the
        // first byte that is not in the cache (`missingFrom`).
        let cachedBytes = max(missingFrom - (cursors[offset]?.position ?? missingFrom), 0)
        cursors[offset]?.unreadBytes = cachedBytes
        return FetchDownloads.Miss(isStarted: cachedBytes > 0) { [self] preferredBytes in
            var segment = segment
            do throws(ReadInterruption) {
                try segment.download(positions, preferredBytes: preferredBytes)
            } catch {
                // Schedule a wake-up of the waiting Fetch request. The first call of `wait(after:)` returns false if
                // the download has failed. The second call then wakes the request immediately, so that the request
                // repeats its read and gets the error.
                if !wait(after: error) { _ = wait(after: .throttled(until: context.loop.now)) }
            }
            cursors[offset]?.unreadBytes += segment.requestedBytes
            return segment.requestedBytes
        }
    }

    /// Returns the batches of `part` that fit the request, or nil if the part contains no batch.
    private func records(
        of part: RemoteLog.Part, from segment: inout CachedSegment, in remote: RemoteLog,
        for request: RemoteReadRequest
    ) throws(ReadInterruption) -> RemoteRecords? {
        let offset = part.offsets.lowerBound
        var cursor = try seek(to: offset, in: &segment)
        guard cursor.position < segment.size, cursor.nextOffset < part.offsets.upperBound else {
            return nil
        }
        let first = cursor
        let batches = try batches(
            of: &segment, at: &cursor,
            below: min(part.offsets.upperBound, request.offsets.upperBound),
            for: request)
        var records = RemoteRecords(end: batches.last?.nextOffset ?? offset)
        guard !batches.isEmpty else { return records }
        if request.isReadCommitted, batches.contains(where: \.isTransactional) {
            records.abortedTransactions = try abortedTransactions(in: offset..<records.end, remote)
        }
        records.pieces = segment.slices(at: first.position..<cursor.position)
        try segment.release(first.position..<cursor.position)
        latestRead = (offset..<records.end, first)
        cursors[offset] = nil
        remember(cursor, for: records.end)
        return records
    }

    /// Returns the position in a remote segment at which a fetch at `offset` continues an earlier read. Returns nil if
    /// the fetch continues no earlier read, for example because the consumer is new or has called `seek`.
    ///
    /// A fetch usually continues at the end of an earlier read. It can also continue in the middle of the latest read
    /// (`latestRead`), if the previous fetch response did not have space for all batches of that read.
    private func knownCursor(for offset: Offset) -> SegmentCursor? {
        if let known = cursors[offset] { return known }
        guard let latestRead, latestRead.offsets.contains(offset),
            let end = cursors[latestRead.offsets.upperBound]
        else { return nil }
        var cursor = latestRead.start
        cursor.unreadBytes = end.unreadBytes + max(end.sequentialBytes - cursor.sequentialBytes, 0)
        return cursor
    }

    /// Returns a cursor at the first batch that ends at or above `offset`, or at the end of the segment.
    private func seek(to offset: Offset, in segment: inout CachedSegment) throws(ReadInterruption)
        -> SegmentCursor
    {
        var cursor: SegmentCursor
        let known = knownCursor(for: offset)
        if let known, known.segment == segment.metadata.id {
            cursor = known
        } else {
            cursor = try segment.cursor(before: offset)
            cursor.sequentialBytes = known?.sequentialBytes ?? 0
            cursor.unreadBytes = known?.unreadBytes ?? 0
        }
        // Save the cursor, so that an interrupted seek continues where it stopped.
        defer { remember(cursor, for: offset) }
        while true {
            guard manager.readAllowance > 0 else { throw .throttled(until: context.loop.now) }
            guard cursor.nextOffset < offset, let batch = try segment.batch(at: &cursor),
                batch.nextOffset <= offset
            else { return cursor }
            manager.chargeRead(batch.sizeInBytes)
            cursor.advance(past: batch)
        }
    }

    private func remember(_ cursor: SegmentCursor, for offset: Offset) {
        if cursors.count >= Self.cursorsMax { cursors = [:] }
        cursors[offset] = cursor
    }

    /// Returns the headers of the cached batches that start at `cursor` and fit the request, and advances the cursor
    /// past these batches. Throws only if the first batch is not available.
    private func batches(
        of segment: inout CachedSegment, at cursor: inout SegmentCursor, below bound: Offset,
        for request: RemoteReadRequest
    ) throws(ReadInterruption) -> [RecordBatchHeader] {
        var batches: [RecordBatchHeader] = []
        var remainingBytes = request.maxBytes
        do throws(ReadInterruption) {
            while batches.isEmpty || remainingBytes > 0 && manager.readAllowance > 0,
                let batch = try segment.batch(at: &cursor), batch.nextOffset <= bound,
                batch.sizeInBytes <= remainingBytes || batches.isEmpty && request.minOneBatch
            {
                batches.append(batch)
                remainingBytes -= batch.sizeInBytes
                manager.chargeRead(batch.sizeInBytes)
                cursor.advance(past: batch)
            }
        } catch {
            // Return the batches that were read so far. The next read starts at the batch that caused the interruption.
            if batches.isEmpty { throw error }
        }
        return batches
    }

    /// Starts to download remote segment data that a consumer is expected to fetch soon. Returns the total size of the
    /// started downloads in bytes.
    ///
    /// - Parameter offset: The consumer's next fetch offset.
    /// - Parameter credit: The maximum number of bytes to download.
    private func readAhead(
        in first: RemoteLog.Part, from offset: Offset, _ remote: RemoteLog, credit: Int
    ) -> Int {
        guard let cursor = cursors[offset], cursor.segment == first.segment.id else { return 0 }
        let window = service.readCache.readAheadBytes(
            after: cursor.sequentialBytes, now: context.loop.now)
        var (part, position, remainingBytes) = (first, cursor.position, window)
        var remainingCredit = credit
        for _ in 0..<Self.readAheadSegmentsMax where window > 0 {
            // `window` is the number of bytes to prefetch ahead of the consumer. Limit each download to two thirds of
            // `window`, so that the consumer still has cached records to read while a download is in progress.
            guard
                cached(part.segment).readAhead(
                    from: position, count: remainingBytes, sizeLimit: window / 3 * 2,
                    credit: &remainingCredit)
            else { break }
            remainingBytes -= Int(part.segment.size) - position
            let end = part.offsets.upperBound
            guard remainingBytes > 0, end < remote.localOffsets.lowerBound,
                let next = remote.part(at: end)
            else { break }
            (part, position) = (next, 0)
        }
        cursors[offset]?.unreadBytes += credit - remainingCredit
        return credit - remainingCredit
    }

    /// Returns the aborted transactions that overlap `offsets`. An interrupted search continues where it stopped,
    /// because the indexes of all later segments may not fit into the cache together.
    private func abortedTransactions(in offsets: Range<Offset>, _ remote: RemoteLog)
        throws(ReadInterruption) -> [AbortedTransaction]
    {
        var search =
            abortSearches.removeValue(forKey: offsets)
            ?? AbortedTransactionSearch(offset: offsets.lowerBound)
        do throws(ReadInterruption) {
            return try continueSearch(
                for: offsets, remote, at: &search.offset, found: &search.found)
        } catch {
            if abortSearches.count >= Self.abortSearchesMax { abortSearches = [:] }
            abortSearches[offsets] = search
            throw error
        }
    }

    /// Continues the search for the aborted transactions that overlap `offsets`, and returns all of them. The abort
    /// marker of such a transaction may be in any later segment, remote or local. The search stops at the first marker
    /// whose last stable offset is at or above the end of `offsets` (KAFKA-17801).
    private func continueSearch(
        for offsets: Range<Offset>, _ remote: RemoteLog, at offset: inout Offset,
        found: inout [AbortedTransaction]
    ) throws(ReadInterruption) -> [AbortedTransaction] {
        if offset == offsets.lowerBound, !scannedAborts.offsets.contains(offset) {
            scannedAborts = ScannedAborts(at: offset)
        }
        while offset < remote.localOffsets.lowerBound {
            let part = try abortMarkers(from: offset, in: remote)
            for transaction in part.transactions
            where part.offsets.contains(transaction.lastOffset) {
                if transaction.firstOffset < offsets.upperBound { found.append(transaction) }
                if transaction.lastStableOffset >= offsets.upperBound { return found }
            }
            offset = part.offsets.upperBound
        }
        let local = try readingLocalLog { [offset] () throws(LogError) in
            try partition.log.abortedTransactions(from: offset, to: offsets.upperBound)
        }
        return found + local
    }

    /// Looks up aborted transactions in tiered storage, starting at `offset`.
    ///
    /// - Returns: The offset range that the lookup has covered, and a list of aborted transactions. The list includes
    ///   every transaction whose abort marker is in that range, and may include further transactions.
    private func abortMarkers(from offset: Offset, in remote: RemoteLog) throws(ReadInterruption)
        -> (offsets: Range<Offset>, transactions: [AbortedTransaction])
    {
        if scannedAborts.offsets.contains(offset) {
            return (offset..<scannedAborts.offsets.upperBound, scannedAborts.transactions)
        }
        let part = try part(at: offset, in: remote)
        let segment = cached(part.segment)
        let transactions = try segment.abortedTransactions()
        segment.releaseTransactionIndex()
        scannedAborts.extend(by: part.offsets, transactions)
        return (part.offsets, transactions)
    }

    private func readingLocalLog<Value>(_ body: () throws(LogError) -> Value)
        throws(ReadInterruption)
        -> Value
    {
        do throws(LogError) {
            return try body()
        } catch {
            _ = partition.errorCode(reading: error)
            throw .failed(RemoteLogFailure(.localLog, "\(error)"))
        }
    }
}
