/// Numbers keys from 0, in the order in which they come first. Equal keys mostly come in one run, as the partitions of
/// a topic do: nothing is hashed or allocated before the first run ends.
struct Positions<Key: Hashable> {
    private var current: (key: Key, position: Int)?
    private var count = 0
    /// Keys whose run has ended.
    private var left: [Key: Int] = [:]

    mutating func position(of key: Key) -> Int {
        if let current {
            if current.key == key { return current.position }
            left[current.key] = current.position
        }
        let position = left[key] ?? count
        if position == count { count += 1 }
        current = (key, position)
        return position
    }
}
