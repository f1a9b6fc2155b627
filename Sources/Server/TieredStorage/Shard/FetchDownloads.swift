internal import Model

/// A count of the bytes that consumers have recently read from tiered storage in one topic. It covers only the
/// partitions in which a consumer has reached the end of the remote records.
///
/// The amount that a fetch may download from tiered storage grows with the bytes that were already read from the
/// fetch's partitions. A partition stops contributing to that amount when its remote records end. This count preserves
/// the contribution for a short time. Without it, a fast consumer of many small partitions would never get more than
/// the initial amount.
struct FinishedReads {
    /// The time after the latest `add` call at which `bytes` expires. Until then, `bytes` raises the amount that
    /// fetches of the topic may download from tiered storage.
    ///
    /// The time is short, because the broker does not know which consumer has read the bytes. Other consumers of the
    /// topic may therefore get the higher download limit too.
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
        /// A function that starts to download the record batch that the cache lacks. It takes the preferred download
        /// size in bytes, and returns the number of bytes that it has requested from the object store.
        let download: (Int) -> Int
    }

    /// A function that starts to download records before the consumer asks for them. It takes the maximum download size
    /// in bytes, and returns the number of bytes that it has requested from the object store.
    typealias ReadAhead = (Int) -> Int

    var misses: [Miss] = []
    var readAheads: [ReadAhead] = []
    /// True if at least one remote read of this fetch has returned records, or will be retried after a download or a
    /// delay.
    var isProgressing = false
    /// The number of bytes that consumers have recently read from partitions in which they have now reached the end of
    /// the remote records. These bytes increase this fetch's download budget, so that a fast consumer of many small
    /// partitions is not limited to the initial budget.
    ///
    /// `FinishedReads` counts these bytes for each topic. This value is the highest count among the topics of this
    /// fetch.
    var finishedBytes = 0
    private let initialBudget: Int
    private var deliveredBytes = 0
    private var unreadBytes = 0

    init(initialBudget: Int) { self.initialBudget = initialBudget }

    /// Adds one partition to the calculation of how many bytes this fetch may download. The limit grows with the bytes
    /// that the consumer has already read from the partition. Bytes that are downloaded but not read yet count against
    /// the limit.
    ///
    /// - Parameter cursor: The position of the partition's next read.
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
            // Start to download a new record batch only while at least half of the budget is left. The other half is
            // reserved for completing the batches that are already partly cached. Without that reserve, incomplete
            // batches could use up the budget, and could then be completed only one at a time.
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
