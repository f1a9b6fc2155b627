/// Detects duplicate keys in a request by counting them. This takes linear time, which matters because a request may
/// contain a million keys.
struct DuplicateDetector<Key: Hashable> {
    private var counts: [Key: Int] = [:]

    init(_ keys: some Sequence<Key>) {
        for key in keys { counts[key, default: 0] += 1 }
    }

    func isRepeated(_ key: Key) -> Bool { counts[key, default: 0] > 1 }
}
