/// A reimplementation of the iteration order of a `java.util.HashSet`. In Kafka Streams, this order determines the
/// topology description, the order in which caches are flushed, and the order of copartitioned topics.
enum JavaHashOrder {
    /// Returns the names in the order of a set to which they were added one by one.
    static func sorted(_ names: [String]) -> [String] {
        sorted(names, sizedFor: names.count, by: hashCode)
    }

    /// Orders the elements by hash bucket, and the elements of one bucket by insertion. The set's table is the smallest
    /// that holds `count` elements.
    static func sorted<Element>(
        _ elements: [Element], sizedFor count: Int, by hashCode: (Element) -> UInt32
    ) -> [Element] {
        var capacity = 16
        while count * 4 > capacity * 3 { capacity *= 2 }
        let buckets = elements.map(hashCode).map { Int($0 ^ $0 >> 16) & (capacity - 1) }
        return elements.indices.sorted { (buckets[$0], $0) < (buckets[$1], $1) }.map {
            elements[$0]
        }
    }

    /// Computes Java's `String.hashCode()`.
    static func hashCode(_ text: String) -> UInt32 {
        text.utf16.reduce(0) { $0 &* 31 &+ UInt32($1) }
    }
}
