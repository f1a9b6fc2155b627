internal import Bytes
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

/// All aborted transactions whose markers are in a range of remote offsets.
///
/// Each read within a long transaction must search the transaction indexes up to the end of that transaction. With this
/// copy, a sequential reader downloads these indexes once instead of once per read, even if they exceed the cache.
struct ScannedAborts {
    private static let transactionsMax = 1_024

    private(set) var offsets: Range<Offset>
    private(set) var transactions: [AbortedTransaction] = []

    init(at offset: Offset) { offsets = offset..<offset }

    /// Adds the transactions whose markers are in `next`, if `next` continues the range and the limit allows them.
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
/// A read never waits, and uses only cached data. If data is missing from the cache, the read starts a download and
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

    func read(_ request: RemoteReadRequest) -> RemoteReadResult {
        let start = request.offsets.lowerBound
        guard request.maxBytes > 0 || request.minOneBatch else {
            return .records(RemoteRecords(end: start))
        }
        do throws(ReadInterruption) {
            let time = context.throttle(0, by: service.fetchQuota, rate: Self.quotaSetting)
            guard time <= context.loop.now else { throw .throttled(until: time) }
            let records = try records(for: request)
            _ = context.throttle(
                records.byteCount, by: service.fetchQuota, rate: Self.quotaSetting)
            metrics.count(MetricCatalog.remoteFetchRequests)
            metrics.count(MetricCatalog.remoteFetchBytes, records.byteCount)
            readFailure = nil
            return .records(records)
        } catch {
            return wait(after: error) ? .pending : .failed
        }
    }

    /// Handles an interrupted read. If the read can continue later, this method arranges for the readers to be woken
    /// and returns true. If the read has failed, this method reports the failure and returns false.
    func wait(after interruption: ReadInterruption) -> Bool {
        switch interruption {
        case .failed(let failure):
            metrics.count(MetricCatalog.remoteFetchRequests)
            metrics.count(MetricCatalog.remoteFetchErrors)
            readFailure = report(failure, "read")
            return false
        case .throttled(let time) where time < wakeTime:
            wakeTime = time
            context.loop.scheduleTimer(at: time) { [self] in
                wakeTime = .distantFuture
                wakeReaders()
            }
        case .throttled, .downloading: break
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

    /// Returns batches from one segment. The result is empty only if the first batch exceeds a limit of the request.
    func records(for request: RemoteReadRequest) throws(ReadInterruption) -> RemoteRecords {
        let remote = remoteLog()
        var offset = request.offsets.lowerBound
        while offset < remote.localOffsets.lowerBound {
            let part = try part(at: offset, in: remote)
            if let records = try records(of: part, in: remote, for: request) { return records }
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

    /// Returns the batches of `part` that fit the request, or nil if the part contains no batch.
    private func records(
        of part: RemoteLog.Part, in remote: RemoteLog, for request: RemoteReadRequest
    )
        throws(ReadInterruption) -> RemoteRecords?
    {
        let offset = part.offsets.lowerBound
        var segment = cached(part.segment)
        segment.hasWaited = request.hasWaited
        var cursor = try seek(to: offset, in: &segment)
        guard cursor.position < segment.size, cursor.nextOffset < part.offsets.upperBound else {
            return nil
        }
        let start = cursor.position
        let batches = try batches(
            of: &segment, at: &cursor,
            below: min(part.offsets.upperBound, request.offsets.upperBound),
            for: request)
        var records = RemoteRecords(end: batches.last?.nextOffset ?? offset)
        guard !batches.isEmpty else { return records }
        if request.isReadCommitted, batches.contains(where: \.isTransactional) {
            records.abortedTransactions = try abortedTransactions(in: offset..<records.end, remote)
        }
        records.pieces = segment.slices(at: start..<cursor.position)
        try segment.release(start..<cursor.position)
        readAhead(in: part, from: cursor, remote)
        cursor.sequentialBytes += cursor.position - start
        cursors[offset] = nil
        remember(cursor, for: records.end)
        return records
    }

    /// Returns a cursor at the first batch that ends at or above `offset`, or at the end of the segment.
    private func seek(to offset: Offset, in segment: inout CachedSegment) throws(ReadInterruption)
        -> SegmentCursor
    {
        var cursor: SegmentCursor
        if let known = cursors[offset], known.segment == segment.metadata.id {
            cursor = known
        } else {
            cursor = try segment.cursor(before: offset)
            cursor.sequentialBytes = cursors[offset]?.sequentialBytes ?? 0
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
            cursor.sequentialBytes += batch.sizeInBytes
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

    private func readAhead(
        in first: RemoteLog.Part, from cursor: SegmentCursor, _ remote: RemoteLog
    ) {
        let window = service.readCache.readAheadBytes(
            after: cursor.sequentialBytes, now: context.loop.now)
        guard window > 0 else { return }
        var (part, position, remainingBytes) = (first, cursor.position, window)
        for _ in 0..<Self.readAheadSegmentsMax {
            // With two downloads in the window, the reader uses the first while the second is in flight.
            guard
                cached(part.segment).readAhead(
                    from: position, count: remainingBytes, sizeLimit: window / 2)
            else { return }
            remainingBytes -= Int(part.segment.size) - position
            let end = part.offsets.upperBound
            guard remainingBytes > 0, end < remote.localOffsets.lowerBound,
                let next = remote.part(at: end)
            else { return }
            (part, position) = (next, 0)
        }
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

    /// Returns a range of remote offsets that starts at `offset`, and at least the aborted transactions whose markers
    /// are in that range.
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
