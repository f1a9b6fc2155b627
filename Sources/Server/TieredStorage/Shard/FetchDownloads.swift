internal import Model

/// Counts the bytes that consumers have read from a topic's recently finished partitions. A consumer has *finished* a
/// partition when it has reached the end of the records in tiered storage.
///
/// The more bytes a consumer has read from its unfinished partitions, the more its next fetch may download from tiered
/// storage. The bytes of a finished partition also raise this download limit for a short time. Otherwise the limit
/// would drop after each finished partition, and a fast consumer of many small partitions would stay at the initial
/// limit.
struct FinishedReads {
    /// The time after the last call of `add` at which the counted bytes expire.
    ///
    /// Until they expire, the bytes let consumers download more from tiered storage. The broker does not know which
    /// consumer has read the bytes, so all consumers of the topic get the higher download limit. A short lifetime
    /// limits this side effect.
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
/// A *budget* limits how many bytes the downloads may be ahead of the consumer, summed over all partitions of the
/// fetch. The budget starts small, and grows in proportion to the bytes that the consumer has received. One download is
/// allowed to exceed the budget, so that the fetch always makes progress.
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
    /// consumer has read its last remote record. The broker keeps one count per topic, and this value is the highest
    /// count among the topics of this fetch.
    ///
    /// A higher value raises the download limit of the fetch. Without this value, a fast consumer of many small
    /// partitions would finish each partition before the limit could grow much beyond `initialBudget`.
    var finishedBytes = 0
    private let initialBudget: Int
    private var deliveredBytes = 0
    private var unreadBytes = 0

    init(initialBudget: Int) { self.initialBudget = initialBudget }

    /// Updates the download limit of this fetch with the read progress of one partition. The bytes that the consumer
    /// has already read raise the limit. The bytes that are downloaded but still unread count against the limit.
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
            // `budget` limits the bytes that this fetch has downloaded but not read yet, and `credit` is the unused
            // part of the budget. A partly downloaded record batch may use any remaining credit. Starting another batch
            // requires half of the budget to be unused. Without this rule, partly downloaded batches could fill the
            // whole budget, and the fetch would have to finish them one at a time.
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
