internal import Bytes
internal import LogStorage
internal import Model

/// A cache of the small batches most recently appended by the leader replicas of one event loop. Followers and
/// caught-up consumers fetch these batches next, and the cache serves them without a file read. The oldest batch is
/// evicted first. A batch in its log's tail is not cached here.
struct TailBatchCache {
    /// The maximum number of cached batches. Together with `bytesMax`, this limits the cache to 1 MiB per loop.
    static let countMax = 256
    static let bytesMax = 4 << 10

    /// A partition's handle to its newest cached batch.
    struct Handle {
        fileprivate let number: Int
        fileprivate let offsets: Range<Offset>
        /// The leader epoch of the append. The log is never truncated within one leader epoch.
        fileprivate let epoch: LeaderEpoch
    }

    private var ring = [SharedBytes](repeating: .empty, count: countMax)
    private var insertedCount = 0

    /// Caches a batch and returns a handle to it, or nil if the batch is too large.
    ///
    /// - Parameter bytes: The batch as written to the log. It is copied because it is a slice of a larger buffer.
    mutating func insert(
        _ bytes: SharedBytes, _ offsets: Range<Offset>, epoch: LeaderEpoch
    ) -> Handle? {
        guard bytes.count <= Self.bytesMax else { return nil }
        defer { insertedCount += 1 }
        ring[insertedCount % Self.countMax] = bytes.detached()
        return Handle(number: insertedCount, offsets: offsets, epoch: epoch)
    }

    /// Returns the batch if it is still cached, was appended in leader epoch `epoch`, and matches `slice` exactly.
    func bytes(_ ticket: Handle?, matching slice: LogSlice, in epoch: LeaderEpoch) -> SharedBytes? {
        guard let ticket, insertedCount - ticket.number <= Self.countMax, ticket.epoch == epoch,
            slice.start.offset == ticket.offsets.lowerBound, slice.end == ticket.offsets.upperBound
        else { return nil }
        let bytes = ring[ticket.number % Self.countMax]
        return bytes.count == slice.count ? bytes : nil
    }
}
