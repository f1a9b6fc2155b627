internal import Model

extension PartitionKey {
    /// Returns the index of the shard that owns this partition on a broker with `shardCount` shards (decision 0510).
    ///
    /// A simple `partition % shardCount` would be unbalanced. The controller also assigns leaders to brokers in
    /// round-robin order, so a broker's leaders could all land on a few shards.
    ///
    /// This method therefore divides a topic into blocks of `shardCount` consecutive partitions. A hash of the topic ID
    /// and the block number selects the shard of a block's first partition. The rest of the block follows in
    /// round-robin order.
    ///
    /// If a leader and a follower have the same number of shards, they compute the same index. Each shard of the
    /// follower then fetches from only one shard of the leader. The index appears in no file and in no request.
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
