internal import Model

/// The number of bytes that consumers have recently read from tiered storage, in those partitions of a topic where they
/// have reached the end of the remote records.
///
/// Each fetch has a limit on the bytes that it may download from tiered storage. The limit grows with the bytes already
/// read from the partitions that the fetch is still reading remotely. The limit would therefore drop whenever a
/// consumer finishes a partition, and a fast consumer of many small partitions would stay at the initial limit. To
/// prevent this, the bytes of finished partitions count toward the limit for a short time longer.
struct FinishedReads {
    /// How long the byte count stays valid after the latest call of `add`. While the count is valid, fetches of the
    /// topic may download more from tiered storage.
    ///
    /// The time is short, because the higher download limit applies to all consumers of the topic. The broker does not
    /// know which consumer has read the counted bytes.
    private static let lifetime = Duration.seconds(2)

    private var bytes = 0
    private var expiry = Instant.zero

    func bytes(at now: Instant) -> Int { now < expiry ? bytes : 0 }

    mutating func add(_ added: Int, upTo limit: Int, at now: Instant) {
        (bytes, expiry) = (min(bytes(at: now) + added, limit), now + Self.lifetime)
    }
}

/// The downloads from tiered storage that one Fetch request needs on one shard (docs/design/tiered-storage.md). The
/// fetch reads remote records only from the cache. If a read needs records that are not cached, it adds a download to
/// this object. After the last read, this object starts as many downloads as the fetch's budget allows.
///
/// The *budget* limits the bytes that are downloaded but not yet delivered to the consumer, over all partitions of the
/// fetch. The budget is a small initial amount plus a fixed fraction of the bytes that were already delivered from
/// these partitions. One download may exceed the budget, so that a fetch always makes progress.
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
    /// The number of bytes that consumers have recently read from finished partitions. A partition is finished when a
    /// consumer has reached the end of its remote records. `FinishedReads` counts these bytes per topic, and this value
    /// is the highest count among the topics of this fetch.
    ///
    /// A higher value allows this fetch to download more bytes. Without this value, a fast consumer of many small
    /// partitions would be held to `initialBudget`.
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
            // `budget` limits the bytes that have been downloaded for this fetch but not read yet. Start to download a
            // new record batch only while at least half of the budget is left. The other half is reserved for
            // completing the batches that are already partly cached. Otherwise incomplete batches could use up the
            // budget, and could then be completed only one at a time.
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
