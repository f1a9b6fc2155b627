public import Model

/// The most recent changes of a cluster, oldest first.
public struct ClusterChangeLog: Sendable {
    /// The approximate limit on the log's memory. The oldest changes are discarded first, but never the newest one.
    public static let bytesMax = 2 << 20

    public private(set) var changes: [ClusterChange] = []
    /// The number of discarded changes. Added to an index of `changes`, it gives a stable sequence number.
    public private(set) var discardedCount = 0
    /// When the node last replayed a metadata record other than a no-op, on its monotonic clock. This includes the
    /// records that `changes` omits, such as ACLs.
    public var lastModified = Instant.zero
    private var size = 0

    public init() {}

    /// Appends a change unless it is empty.
    public mutating func append(_ change: ClusterChange) {
        guard !change.isEmpty else { return }
        changes.append(change)
        size += change.estimatedSize
        guard size > Self.bytesMax else { return }
        // Discarding an eighth at a time keeps the amortized cost constant.
        var count = 0
        while size > Self.bytesMax / 8 * 7, count < changes.count - 1 {
            size -= changes[count].estimatedSize
            count += 1
        }
        changes.removeFirst(count)
        discardedCount += count
    }
}
