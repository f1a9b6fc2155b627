/// A map that numbers keys from 0 in order of first appearance. It is optimized for consecutive equal keys, such as the
/// topic of successive partitions, and does not hash or allocate until the first run of equal keys ends.
///
/// The type is public so that cross-module optimization specializes it on the fetch path.
public struct KeyIndexer<Key: Hashable> {
    private var current: (key: Key, position: Int)?
    private var count = 0
    /// The positions of the keys that were seen before the current key.
    private var earlierPositions: [Key: Int] = [:]

    /// Creates an empty map.
    public init() {}

    public mutating func position(of key: Key) -> Int {
        if let current {
            if current.key == key { return current.position }
            earlierPositions[current.key] = current.position
        }
        let position = earlierPositions[key] ?? count
        if position == count { count += 1 }
        current = (key, position)
        return position
    }
}
