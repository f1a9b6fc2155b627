internal import Model

/// The partitioner for records without a key. It sends one batch's worth of bytes to a partition and then switches to
/// another at random (KIP-480), which fills batches better than round-robin partitioning. The choice prefers partitions
/// with short queues, so that a slow broker receives fewer records (KIP-794).
struct StickyPartitioner: Sendable {
    private var current: Int32?
    private var bytesOnCurrent = 0
    private let stickyBytes: Int

    init(stickyBytes: Int) { self.stickyBytes = max(stickyBytes, 1) }

    /// True if the next record switches to another partition.
    var isSwitchDue: Bool { current == nil || bytesOnCurrent >= stickyBytes }

    /// Returns the partition for a record of `size` bytes.
    ///
    /// - Parameters:
    ///   - available: The eligible partitions in ascending order. If it is empty, all `count` partitions are eligible.
    ///   - queueSizes: The number of batches that wait to be sent to each partition in `available`, or an empty array
    ///     for a uniform choice. The partitioner reads the sizes only if `isSwitchDue` is true.
    mutating func partition(
        forRecordOf size: Int, available: [Int32], queueSizes: [Int] = [], count: Int,
        using random: inout PRNG
    ) -> Int32 {
        precondition(count > 0, "the partition count must be positive")
        if let current, !isSwitchDue {
            bytesOnCurrent += size
            return current
        }
        let chosen =
            Self.weightedIndex(queueSizes: queueSizes, using: &random).map { available[$0] }
            ?? choose(available: available, count: count, using: &random)
        current = chosen
        bytesOnCurrent = size
        return chosen
    }

    /// Clears the current partition after a leader was lost or the topic's partitions changed.
    mutating func resetPartition() { current = nil }

    /// Returns a random index into `queueSizes`, or nil if all queues have the same size. As in Kafka, the longest
    /// queue has the weight 1, and each missing batch adds 1 to the weight of another queue.
    private static func weightedIndex(queueSizes: [Int], using random: inout PRNG) -> Int? {
        guard let longest = queueSizes.max(), queueSizes.contains(where: { $0 < longest }) else {
            return nil
        }
        let weights = queueSizes.map { longest + 1 - $0 }
        var remaining = random.nextInt(weights.reduce(0, +))
        return weights.firstIndex { weight in
            remaining -= weight
            return remaining < 0
        }
    }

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
