/// A B+ tree with byte keys.
///
/// Each node stores the first 24 bytes of its keys inline, so most comparisons read no other memory. Removal drops
/// empty nodes and does not merge sparse nodes, so a removal never increases the height of the tree.
package final class OrderedByteMap<Value> {
    private var root = BTreeNode()

    package init() {}

    package var first: (key: [UInt8], value: Value)? { entries(limit: 1).first }

    var isEmpty: Bool { root.keys.isEmpty && root.children.isEmpty }

    func value(for key: [UInt8]) -> Value? {
        if isEmpty { return nil }
        let prefix = KeyPrefix(key)
        var node = root
        while !node.isLeaf { node = node.children[node.childIndex(key, prefix)] }
        let (index, isFound) = node.binarySearch(key, prefix)
        return isFound ? node.values[index] : nil
    }

    /// Inserts or replaces a value, and returns the previous value.
    @discardableResult
    package func set(_ value: Value, for key: [UInt8]) -> Value? {
        let previous = root.insert(value, key, KeyPrefix(key))
        if root.isOverfull {
            let parent = BTreeNode()
            parent.children = [root]
            parent.splitChild(0)
            root = parent
        }
        return previous
    }

    package func remove(_ key: [UInt8]) {
        root.remove(key, KeyPrefix(key))
        while root.children.count == 1 { root = root.children[0] }
    }

    func removeAll() {
        if !isEmpty { root = BTreeNode() }
    }

    func removeAll(in range: ByteRange) {
        while true {
            let page = entries(in: range, reversed: false, limit: 256)
            if page.isEmpty { return }
            for entry in page { remove(entry.key) }
        }
    }

    func entries(in range: ByteRange = ByteRange(), reversed: Bool = false, limit: Int = .max)
        -> [(key: [UInt8], value: Value)]
    {
        var result: [(key: [UInt8], value: Value)] = []
        guard !isEmpty, limit > 0 else { return result }
        root.visitEntries(in: range, reversed: reversed) { key, value in
            result.append((key, value))
            return result.count < limit
        }
        return result
    }

    /// Calls `body` with each entry of `range` in ascending order. `body` must not change the map.
    func forEach(in range: ByteRange, _ body: ([UInt8], Value) -> Void) {
        root.visitEntries(in: range, reversed: false) { key, value in
            body(key, value)
            return true
        }
    }

    /// A node of the B+ tree. A leaf node has one value per key. In an inner node, `keys[i]` is the lower bound of the
    /// keys in `children[i + 1]`.
    private final class BTreeNode {
        var prefixes: [KeyPrefix] = []
        var keys: [[UInt8]] = []
        var values: [Value] = []
        var children: [BTreeNode] = []

        var isLeaf: Bool { children.isEmpty }
        var isOverfull: Bool { keys.count > 63 }

        /// Returns the index of the first key that is not less than `key`.
        func binarySearch(_ key: [UInt8], _ prefix: KeyPrefix) -> (index: Int, isFound: Bool) {
            var low = 0
            var high = prefixes.count
            while low < high {
                let middle = (low &+ high) >> 1
                let order =
                    prefixes[middle].compare(to: prefix)
                    ?? compareBytes(keys[middle], key, from: KeyPrefix.length)
                if order == 0 { return (middle, true) }
                if order < 0 { low = middle &+ 1 } else { high = middle }
            }
            return (low, false)
        }

        func childIndex(_ key: [UInt8], _ prefix: KeyPrefix) -> Int {
            let (index, isFound) = binarySearch(key, prefix)
            return isFound ? index + 1 : index
        }

        func insert(_ value: Value, _ key: [UInt8], _ prefix: KeyPrefix) -> Value? {
            guard isLeaf else {
                let index = childIndex(key, prefix)
                let previous = children[index].insert(value, key, prefix)
                if children[index].isOverfull { splitChild(index) }
                return previous
            }
            let (index, isFound) = binarySearch(key, prefix)
            if isFound {
                let previous = values[index]
                values[index] = value
                return previous
            }
            prefixes.insert(prefix, at: index)
            keys.insert(key, at: index)
            values.insert(value, at: index)
            return nil
        }

        func splitChild(_ index: Int) {
            let left = children[index]
            let right = BTreeNode()
            let middle = left.keys.count / 2
            prefixes.insert(left.prefixes[middle], at: index)
            keys.insert(left.keys[middle], at: index)
            children.insert(right, at: index + 1)
            let start = left.isLeaf ? middle : middle + 1
            right.prefixes = Array(left.prefixes[start...])
            right.keys = Array(left.keys[start...])
            left.prefixes.removeSubrange(middle...)
            left.keys.removeSubrange(middle...)
            if left.isLeaf {
                right.values = Array(left.values[start...])
                left.values.removeSubrange(start...)
            } else {
                right.children = Array(left.children[start...])
                left.children.removeSubrange(start...)
            }
        }

        func remove(_ key: [UInt8], _ prefix: KeyPrefix) {
            if isLeaf {
                let (index, isFound) = binarySearch(key, prefix)
                guard isFound else { return }
                prefixes.remove(at: index)
                keys.remove(at: index)
                values.remove(at: index)
                return
            }
            let index = childIndex(key, prefix)
            let child = children[index]
            child.remove(key, prefix)
            guard child.keys.isEmpty, child.children.isEmpty else { return }
            children.remove(at: index)
            guard !keys.isEmpty else { return }
            prefixes.remove(at: max(index - 1, 0))
            keys.remove(at: max(index - 1, 0))
        }

        /// Calls `visit` with the entries of `range` until it returns false. Returns false if `visit` did.
        @discardableResult
        func visitEntries(in range: ByteRange, reversed: Bool, _ visit: ([UInt8], Value) -> Bool)
            -> Bool
        {
            let lower = KeyPrefix(range.lower)
            let start =
                isLeaf ? binarySearch(range.lower, lower).index : childIndex(range.lower, lower)
            let bound = range.upper.map { binarySearch($0, KeyPrefix($0)).index } ?? keys.count
            let end = isLeaf ? bound : bound + 1
            for step in 0..<max(end - start, 0) {
                let index = reversed ? end - 1 - step : start + step
                let continues =
                    isLeaf
                    ? visit(keys[index], values[index])
                    : children[index].visitEntries(in: range, reversed: reversed, visit)
                guard continues else { return false }
            }
            return true
        }
    }
}

/// The first 24 bytes of a key, stored as zero-padded big-endian words, together with the length of the key.
struct KeyPrefix {
    static var length: Int { 24 }

    private let first: UInt64
    private let second: UInt64
    private let third: UInt64
    private let count: Int

    init(_ key: [UInt8]) {
        func bigEndianWord(at start: Int) -> UInt64 {
            let available = min(key.count &- start, 8)
            guard available > 0 else { return 0 }
            var word: UInt64 = 0
            for index in start..<start &+ available { word = word &<< 8 | UInt64(key[index]) }
            return word &<< UInt64(truncatingIfNeeded: 64 &- 8 &* available)
        }
        (first, second, third, count) = (
            bigEndianWord(at: 0), bigEndianWord(at: 8), bigEndianWord(at: 16), key.count
        )
    }

    /// Compares two keys by their prefixes. Returns nil if the order depends on the bytes after the prefixes.
    func compare(to other: KeyPrefix) -> Int? {
        if first != other.first { return first < other.first ? -1 : 1 }
        if second != other.second { return second < other.second ? -1 : 1 }
        if third != other.third { return third < other.third ? -1 : 1 }
        return min(count, other.count) <= Self.length ? count &- other.count : nil
    }
}
