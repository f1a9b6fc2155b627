internal import Model

/// The partitioner for records without a key. It sends one batch's worth of bytes to a partition and then switches to
/// another at random (KIP-480, and KIP-794 without the weighting by queue length). This fills batches better than
/// round-robin partitioning.
struct StickyPartitioner: Sendable {
    private var current: Int32?
    private var bytesOnCurrent = 0
    private let stickyBytes: Int

    init(stickyBytes: Int) { self.stickyBytes = max(stickyBytes, 1) }

    /// Returns the partition for a record of `size` bytes. `available` lists the partitions with a leader in ascending
    /// order. If it is empty, all `count` partitions are eligible.
    mutating func partition(
        forRecordOf size: Int, available: [Int32], count: Int, using random: inout PRNG
    ) -> Int32 {
        precondition(count > 0, "the partition count must be positive")
        if let current, bytesOnCurrent < stickyBytes {
            bytesOnCurrent += size
            return current
        }
        let chosen = choose(available: available, count: count, using: &random)
        current = chosen
        bytesOnCurrent = size
        return chosen
    }

    /// Clears the current partition after a leader was lost or the topic's partitions changed.
    mutating func resetPartition() { current = nil }

    private func choose(available: [Int32], count: Int, using random: inout PRNG) -> Int32 {
        switch available.count {
        case 0: return Int32(random.nextInt(count))
        case 1: return available[0]
        default:
            // Avoid the current partition, because a second batch on it would have to wait for the first.
            let chosen = available[random.nextInt(available.count)]
            guard chosen == current else { return chosen }
            let others = available.filter { $0 != current }
            return others[random.nextInt(others.count)]
        }
    }
}
