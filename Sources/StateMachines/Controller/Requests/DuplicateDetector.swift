/// A count of each key in a request. It detects duplicates in linear time, as a request may contain a million keys.
struct DuplicateDetector<Key: Hashable> {
    private var counts: [Key: Int] = [:]

    init(_ keys: some Sequence<Key>) {
        for key in keys { counts[key, default: 0] += 1 }
    }

    func isRepeated(_ key: Key) -> Bool { counts[key, default: 0] > 1 }
}
