internal import Bytes
internal import LogStorage
internal import Model

/// The small batches that the leaders of a loop appended last: followers, and consumers who keep up, ask for them next,
/// and get them without a look into the file. The oldest makes way, and is read from its file like any other.
struct NewestBatches {
    /// With `bytesMax` a megabyte at most, however many partitions the loop has.
    static let countMax = 256
    static let bytesMax = 4 << 10

    /// What a partition remembers of its newest batch.
    struct Ticket {
        fileprivate let number: Int
        fileprivate let offsets: Range<Offset>
        /// Under which it was appended. Within it the log is never cut.
        fileprivate let epoch: LeaderEpoch
    }

    private var ring = [SharedBytes](repeating: .empty, count: countMax)
    private var keptCount = 0

    /// Nil for a batch that is too large.
    ///
    /// - Parameter bytes: as they were written; a copy is kept, for they are part of a larger block.
    mutating func keep(
        _ bytes: SharedBytes, _ offsets: Range<Offset>, epoch: LeaderEpoch
    ) -> Ticket? {
        guard bytes.count <= Self.bytesMax else { return nil }
        defer { keptCount += 1 }
        ring[keptCount % Self.countMax] = bytes.detached()
        return Ticket(number: keptCount, offsets: offsets, epoch: epoch)
    }

    /// The batch, if it is still here and is what `slice` holds, read by a leader of `epoch`.
    func bytes(_ ticket: Ticket?, ifAllOf slice: LogSlice, in epoch: LeaderEpoch) -> SharedBytes? {
        guard let ticket, keptCount - ticket.number <= Self.countMax, ticket.epoch == epoch,
            slice.start.offset == ticket.offsets.lowerBound, slice.end == ticket.offsets.upperBound
        else { return nil }
        let bytes = ring[ticket.number % Self.countMax]
        return bytes.count == slice.count ? bytes : nil
    }
}
