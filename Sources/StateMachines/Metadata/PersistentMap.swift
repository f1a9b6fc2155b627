/// A sorted map with structural sharing between copies.
///
/// The cluster metadata is published to every event loop after each batch, and the controller keeps an uncommitted
/// copy, so copies and updates must both be cheap. The map is a B+tree of Swift arrays. A copy is one retain. An update
/// copies only the shared nodes on one path, and an unshared map is updated in place.
///
/// Invariants: keys ascend within each node. A branch has one separator fewer than children. Separator `i` is greater
/// than every key to its left and at most every key to its right. Only the root may be empty. All leaves have the same
/// depth.
public struct PersistentMap<Key: OrderedKey, Value: Sendable>: Sendable {
    private var root = PersistentMapNode<Key, Value>()

    /// Number of entries.
    public private(set) var count = 0

    /// An empty map.
    public init() {}

    public var isEmpty: Bool { count == 0 }

    /// The value of `key`. Setting it to nil removes the entry.
    public subscript(key: Key) -> Value? {
        get { root.value(for: key) }
        set {
            if let newValue { set(newValue, for: key) } else { remove(key) }
        }
    }

    /// Whether there is an entry for `key`.
    public func contains(_ key: Key) -> Bool { root.value(for: key) != nil }

    /// Inserts or replaces the value for `key`.
    ///
    /// - Returns: the value it replaced.
    @discardableResult
    public mutating func set(_ value: Value, for key: Key) -> Value? {
        var split: PersistentMapNode<Key, Value>.Split?
        let old = root.set(value, for: key, split: &split)
        if let split {
            let left = root
            root = PersistentMapNode(children: [left, split.right], separators: [split.separator])
        }
        if old == nil { count += 1 }
        return old
    }

    /// Removes the entry of `key`.
    ///
    /// - Returns: the value it had.
    @discardableResult
    public mutating func remove(_ key: Key) -> Value? {
        guard let old = root.remove(key) else { return nil }
        while root.children.count == 1 { root = root.children[0] }
        count -= 1
        return old
    }

    /// Updates the value for `key` in place. Returns nil without calling `body` if the key is absent.
    @discardableResult
    public mutating func modify<R, E: Error>(
        _ key: Key, _ body: (inout Value) throws(E) -> R
    ) throws(E) -> R? {
        try root.modify(key, body)
    }

    /// Calls `body` for each entry in ascending key order. This is faster than an iterator, which copies each value.
    func visit<E: Error>(_ body: (Key, Value) throws(E) -> Void) throws(E) { try root.visit(body) }

    /// The entry with the smallest key.
    public var first: (key: Key, value: Value)? {
        var entries = makeIterator()
        return entries.next()
    }

    /// The entry with the greatest key.
    public var last: (key: Key, value: Value)? { root.last }
}

extension PersistentMap: Sequence {
    /// An iterator over the entries in ascending key order. It does not see changes made after its creation.
    public struct Iterator: IteratorProtocol {
        fileprivate var path: [(node: PersistentMapNode<Key, Value>, next: Int)]

        public mutating func next() -> (key: Key, value: Value)? {
            while let (node, index) = path.last {
                guard index < node.width else {
                    path.removeLast()
                    continue
                }
                path[path.count - 1].next += 1
                if node.isLeaf { return (node.keys[index], node.values[index]) }
                path.append((node.children[index], 0))
            }
            return nil
        }
    }

    public func makeIterator() -> Iterator { Iterator(path: [(root, 0)]) }

    public var underestimatedCount: Int { count }

    /// Returns the entries with keys at or after `start`, in ascending order. Finding the first takes one lookup.
    public func entries(from start: Key) -> IteratorSequence<Iterator> {
        var path: [(node: PersistentMapNode<Key, Value>, next: Int)] = []
        var node = root
        while !node.isLeaf {
            let index = node.child(holding: start)
            path.append((node, index + 1))
            node = node.children[index]
        }
        path.append((node, node.lowerBound(of: start)))
        return IteratorSequence(Iterator(path: path))
    }

    /// All keys, ascending.
    public var keys: [Key] { map { $0.key } }

    /// All values, in the order of their keys.
    public var values: [Value] { map { $0.value } }
}

extension PersistentMap: Equatable where Value: Equatable {
    public static func == (a: Self, b: Self) -> Bool {
        guard a.count == b.count else { return false }
        var others = b.makeIterator()
        for entry in a {
            guard let other = others.next() else { return false }
            guard entry.key == other.key else { return false }
            guard entry.value == other.value else { return false }
        }
        return true
    }
}

extension PersistentMap: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral elements: (Key, Value)...) {
        for (key, value) in elements { set(value, for: key) }
    }
}
