internal import Model

extension PartitionKey {
    /// Returns the index of the shard that owns this partition on a broker with `shardCount` shards (decision 0510).
    ///
    /// A topic's partitions are divided into blocks of `shardCount` consecutive partitions. Each block has one
    /// partition on every shard, so the topic spreads evenly. A hash of the topic ID and the block number rotates the
    /// assignment within each block. Without that rotation, the leaders on one broker would use only some shards,
    /// because the controller assigns leaders to brokers in a similar round-robin order.
    ///
    /// Brokers with the same number of shards compute the same index. All partitions that one shard of a follower
    /// fetches are therefore on one shard of the leader. The index appears in no file and in no request.
    func shardIndex(shardCount: Int) -> Int {
        // Convert by bit pattern, because a request can contain a negative partition number, which must not trap.
        let (block, position) = UInt32(bitPattern: partition)
            .quotientAndRemainder(dividingBy: UInt32(shardCount))
        // These constants and shifts are the output function of SplitMix64.
        var hash = topicID.uuid.low &+ UInt64(block) &* 0x9e37_79b9_7f4a_7c15
        hash = (hash ^ (hash >> 30)) &* 0xbf58_476d_1ce4_e5b9
        hash = (hash ^ (hash >> 27)) &* 0x94d0_49bb_1331_11eb
        return Int(((hash >> 32) + UInt64(position)) % UInt64(shardCount))
    }
}
