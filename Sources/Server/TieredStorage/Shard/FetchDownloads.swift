internal import Model

/// A count of the bytes that one topic's finished readers have recently received from tiered storage. A reader is
/// finished when it has reached the end of its partition's remote records.
///
/// A fetch has a download budget, which grows with the bytes that the fetch's partitions have delivered. A partition
/// without further remote records no longer contributes to that budget. Without this count, a fast consumer of many
/// small partitions would never get more than the initial budget.
struct FinishedReads {
    /// How long the bytes in this count still increase a fetch's download budget after the last reader has reached the
    /// end of its remote records. The time is short, because the broker cannot determine which consumer has read the
    /// bytes, so the count may also increase the budget of other consumers.
    private static let lifetime = Duration.seconds(2)

    private var bytes = 0
    private var expiry = Instant.zero

    func bytes(at now: Instant) -> Int { now < expiry ? bytes : 0 }

    mutating func add(_ added: Int, upTo limit: Int, at now: Instant) {
        (bytes, expiry) = (min(bytes(at: now) + added, limit), now + Self.lifetime)
    }
}

/// The downloads that the remote reads of one Fetch request need on one shard (docs/design/tiered-storage.md). The
/// reads use only cached records, and add the downloads that they need to this object. After the last read, this object
/// starts as many of the downloads as the fetch's budget allows.
///
/// The *budget* limits the bytes that are downloaded but not yet delivered to the consumer, over all partitions of the
/// fetch. The budget is a small initial amount plus a fixed fraction of the bytes that were already delivered from
/// these partitions. One download may exceed the budget, so that a fetch always makes progress.
final class FetchDownloads {
    /// A cache miss: a remote read for which the cache lacks all or part of the first record batch.
    struct Miss {
        /// True if the start of the batch is cached.
        let isStarted: Bool
        /// Starts to download the batch, and returns the number of requested bytes. The argument is the preferred size
        /// in bytes of the download.
        let download: (Int) -> Int
    }

    /// A function that starts at most the given number of bytes of read-ahead, and returns the number of requested
    /// bytes.
    typealias ReadAhead = (Int) -> Int

    var misses: [Miss] = []
    var readAheads: [ReadAhead] = []
    /// True if at least one remote read of this fetch has returned records, or will be retried after a download or a
    /// delay.
    var isProgressing = false
    /// The number of bytes that were recently delivered from partitions that have no further remote records
    /// (`FinishedReads`). Each topic has its own count, and this value is the highest count among the topics of this
    /// fetch. The value increases the fetch's download budget.
    var finishedBytes = 0
    private let initialBudget: Int
    private var deliveredBytes = 0
    private var unreadBytes = 0

    init(initialBudget: Int) { self.initialBudget = initialBudget }

    /// Includes one partition in the download budget of the fetch. The partition's delivered bytes increase the budget,
    /// and its downloaded but unread bytes use up the budget. `cursor` is the position of the partition's next read.
    func addReader(at cursor: SegmentCursor) {
        deliveredBytes += cursor.sequentialBytes
        unreadBytes += cursor.unreadBytes
    }

    func start() {
        let budget =
            initialBudget + (deliveredBytes + finishedBytes)
            / RemoteReadCache.deliveredBytesPerUnreadByte
        var credit = budget - unreadBytes
        var postponed: [Miss] = []
        for miss in misses.filter({ !$0.isStarted }) + misses.filter(\.isStarted) {
            // Reserve half of the download budget for record batches that are already partly cached. Otherwise the
            // first parts of many batches could use up the budget. The remaining parts could then be downloaded for
            // only one batch at a time.
            guard credit >= (miss.isStarted ? 1 : budget / 2) else {
                postponed.append(miss)
                continue
            }
            credit -= miss.download(postponed.isEmpty ? credit / misses.count : 0)
            isProgressing = true
        }
        // Read ahead only if no download that the fetch needs now was postponed for lack of budget.
        guard let first = postponed.first(where: \.isStarted) ?? postponed.first else {
            for readAhead in readAheads where credit > 0 { credit -= readAhead(credit) }
            return
        }
        if !isProgressing { _ = first.download(0) }
    }
}
