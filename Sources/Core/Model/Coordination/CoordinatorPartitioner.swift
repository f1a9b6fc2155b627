/// The mapping of coordinator keys to partitions: group IDs in `__consumer_offsets` and transactional IDs in
/// `__transaction_state`.
public enum CoordinatorPartitioner {
    /// Returns the partition for `key`, as Kafka computes it: the absolute value of Java's `String.hashCode()` modulo
    /// the partition count. A hash of `Int32.min` counts as 0.
    public static func partition(of key: Identifier, among count: Int) -> Int32 {
        precondition(count > 0, "the partition count must be positive")
        let hash = hash(of: key)
        return (hash == .min ? 0 : abs(hash)) % Int32(count)
    }

    /// Computes Java's `String.hashCode()`.
    static func hash(of key: Identifier) -> Int32 {
        key.text.utf16.reduce(0) { 31 &* $0 &+ Int32($1) }
    }
}
