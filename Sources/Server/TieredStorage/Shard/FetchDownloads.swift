internal import Model

/// Remembers for a short time how many bytes consumers have read from a topic's remote segments. A partition's bytes
/// are added when a consumer reaches the end of that partition's remote records.
///
/// The broker limits how much a fetch can download from tiered storage. The limit grows with the bytes that the
/// consumer has read from its current partitions, plus the bytes in this counter. Without the counter, the limit would
/// drop whenever the consumer finishes a partition. A fast consumer of many small partitions would then stay at the
/// initial limit.
struct FinishedReads {
    /// How long `bytes` stays valid after the last call of `add`.
    ///
    /// `bytes` counts the topic's recently consumed remote data, and a higher count lets a fetch download more from
    /// tiered storage. All consumers of the topic share the count, so one fast consumer also raises the limit for the
    /// other consumers. The short lifetime keeps this side effect brief.
    private static let lifetime = Duration.seconds(2)

    private var bytes = 0
    private var expiry = Instant.zero

    func bytes(at now: Instant) -> Int { now < expiry ? bytes : 0 }

    mutating func add(_ added: Int, upTo limit: Int, at now: Instant) {
        (bytes, expiry) = (min(bytes(at: now) + added, limit), now + Self.lifetime)
    }
}

/// Collects the downloads from tiered storage that one Fetch request needs on one shard
/// (docs/design/tiered-storage.md). A fetch reads remote records only from the cache. Each cache miss adds a download
/// to this object. When the fetch has tried all its partitions, this object starts the downloads.
///
/// A *budget* limits the number of bytes that the broker downloads before the consumer has read them. All partitions of
/// the fetch share the budget. The budget starts small, and grows in proportion to the bytes that the consumer has
/// received. One download is allowed to exceed the budget, so that the fetch always makes progress.
final class FetchDownloads {
    /// A cache miss: a remote read for which the cache lacks all or part of the first record batch.
    struct Miss {
        /// True if the cache has the beginning of the record batch that the read needs, and lacks only the rest of that
        /// batch.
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
    /// The number of bytes that consumers have recently read from finished partitions. A partition is finished once a
    /// consumer has reached the end of its remote records. The broker keeps one count per topic, and this value is the
    /// highest count among the topics of this fetch.
    ///
    /// The more bytes a consumer has read, the more bytes its fetch may download. Without this value, that download
    /// limit would drop whenever the consumer finishes a partition.
    var finishedBytes = 0
    private let initialBudget: Int
    private var deliveredBytes = 0
    private var unreadBytes = 0

    init(initialBudget: Int) { self.initialBudget = initialBudget }

    /// Adjusts the number of bytes that this fetch may download, based on the consumer's progress in one partition. The
    /// more the consumer has already read, the more the fetch may download. Bytes that are downloaded but still unread
    /// reduce the allowed amount.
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
            // Postpone the download if `credit`, the unused part of the fetch's download budget, is too low:
            //
            // - Continuing the download of a record batch requires only a positive `credit`.
            // - Starting the download of a new batch requires half of the budget. This rule keeps incomplete batches
            //   from using up the budget, which would force the fetch to finish them one at a time.
            guard credit >= (miss.isStarted ? 1 : budget / 2) else {
                postponed.append(miss)
                continue
            }
            credit -= miss.download(postponed.isEmpty ? credit / misses.count : 0)
            isProgressing = true
        }
        // The downloads that the fetch needs now have priority over read-ahead. Skip the read-ahead if any of these
        // downloads was postponed because the memory budget ran out.
        guard let first = postponed.first(where: \.isStarted) ?? postponed.first else {
            for readAhead in readAheads where credit > 0 { credit -= readAhead(credit) }
            return
        }
        if !isProgressing { _ = first.download(0) }
    }
}
