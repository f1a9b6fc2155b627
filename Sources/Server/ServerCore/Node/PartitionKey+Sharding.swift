internal import Model

extension PartitionKey {
    /// Returns the index of the shard that owns this partition on a broker with `shardCount` shards (decision 0510).
    ///
    /// Each block of `shardCount` consecutive partitions covers all shards, so a topic's partitions spread evenly. Each
    /// block is rotated by its own hash. Without that rotation, the leaders on one broker would use only some shards,
    /// because the controller also assigns leaders by the partition number modulo a count.
    ///
    /// Brokers with the same number of shards compute the same index, so one shard of a leader can serve all partitions
    /// of a follower's fetcher. The index appears in no file and in no request.
    func shardIndex(shardCount: Int) -> Int {
        // A request can contain a negative partition number.
        let (block, position) = UInt32(bitPattern: partition)
            .quotientAndRemainder(dividingBy: UInt32(shardCount))
        // These constants and shifts are the output function of SplitMix64.
        var hash = topicID.uuid.low &+ UInt64(block) &* 0x9e37_79b9_7f4a_7c15
        hash = (hash ^ (hash >> 30)) &* 0xbf58_476d_1ce4_e5b9
        hash = (hash ^ (hash >> 27)) &* 0x94d0_49bb_1331_11eb
        return Int(((hash >> 32) + UInt64(position)) % UInt64(shardCount))
    }
}
