/// A hash table from the hashes of serialized keys to the positions of a cache's entries.
///
/// The table uses linear probing and stores no keys. Unlike a `Dictionary` with arrays as keys, it therefore reads no
/// other memory while it probes or resizes. Different keys can have the same hash, so the caller compares the keys.
package struct HashIndex {
    private struct Bucket {
        var hash = 0
        var position = -1

        var isUsed: Bool { position >= 0 }
    }

    private static var bucketCountMin: Int { 16 }

    /// The number of buckets is a power of two, and at most half of the buckets are used.
    private var buckets = [Bucket](repeating: Bucket(), count: bucketCountMin)
    package private(set) var count = 0

    package init() {}

    /// Returns the hash of a key. The hasher receives eight bytes at a time, whereas an array would pass each byte
    /// separately.
    static func hash(of key: [UInt8]) -> Int {
        var hasher = Hasher()
        var word: UInt64 = 0
        for index in key.indices {
            word = word << 8 | UInt64(key[index])
            if index & 7 == 7 { hasher.combine(exchange(&word, with: 0)) }
        }
        hasher.combine(word << 8 | UInt64(key.count & 7))
        return hasher.finalize()
    }

    /// Returns a position that was inserted with `hash` and that `matches` accepts.
    @inline(__always)
    package func position(for hash: Int, where matches: (Int) -> Bool = { _ in true }) -> Int? {
        let bucket = buckets[probe(for: hash, where: matches)]
        return bucket.isUsed ? bucket.position : nil
    }

    /// Adds a position, which must not be negative. Other positions with the same hash remain in the table.
    package mutating func insert(_ position: Int, for hash: Int) {
        place(Bucket(hash: hash, position: position))
        count += 1
        if count > buckets.count / 2 { resize(to: buckets.count * 2) }
    }

    /// Replaces and returns a position with the same hash, or inserts `position` if the table has no such position.
    package mutating func update(_ position: Int, for hash: Int) -> Int? {
        let index = probe(for: hash) { _ in true }
        if buckets[index].isUsed { return exchange(&buckets[index].position, with: position) }
        insert(position, for: hash)
        return nil
    }

    /// Removes a position if the table contains it.
    package mutating func remove(_ position: Int, for hash: Int) {
        var gap = probe(for: hash) { $0 == position }
        guard buckets[gap].isUsed else { return }
        // A probe ends at an unused bucket, so each later bucket whose probe passes the gap must move into the gap.
        var index = wrap(gap + 1)
        while buckets[index].isUsed {
            if wrap(index &- buckets[index].hash) >= wrap(index - gap) {
                buckets[gap] = buckets[index]
                gap = index
            }
            index = wrap(index + 1)
        }
        buckets[gap] = Bucket()
        count -= 1
        if buckets.count > max(8 * count, Self.bucketCountMin) { resize(to: buckets.count / 2) }
    }

    /// Returns the index of the matching bucket, or of the unused bucket at which the search ends.
    @inline(__always)
    private func probe(for hash: Int, where matches: (Int) -> Bool) -> Int {
        var index = wrap(hash)
        while buckets[index].isUsed {
            if buckets[index].hash == hash, matches(buckets[index].position) { break }
            index = wrap(index + 1)
        }
        return index
    }

    private func wrap(_ index: Int) -> Int { index & (buckets.count - 1) }

    private mutating func place(_ bucket: Bucket) {
        let index = probe(for: bucket.hash) { _ in false }
        buckets[index] = bucket
    }

    private mutating func resize(to bucketCount: Int) {
        let old = exchange(&buckets, with: [Bucket](repeating: Bucket(), count: bucketCount))
        for bucket in old where bucket.isUsed { place(bucket) }
    }
}
