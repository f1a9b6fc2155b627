internal import Bytes
internal import Model

/// A leaf or branch node of a `PersistentMap`. It stores only arrays, so Swift's copy-on-write provides the structural
/// sharing.
struct PersistentMapNode<Key: OrderedKey, Value: Sendable>: Sendable {
    /// The maximum number of entries in a leaf or children in a branch. It keeps the tree shallow, while copying a path
    /// stays well under a microsecond per level.
    static var widthMax: Int { 32 }
    /// The minimum number of entries or children in a B+tree node. A smaller node borrows from a sibling, or merges
    /// with it if both fit in one node.
    static var widthMin: Int { 8 }

    /// The keys of `values` in a leaf, or the separators between `children` in a branch.
    private(set) var keys: [Key] = []
    private(set) var values: [Value] = []
    private(set) var children: [PersistentMapNode] = []

    /// The right half of a split node, and the smallest key that it may hold.
    struct Split {
        let separator: Key
        let right: PersistentMapNode
    }

    /// Creates an empty leaf node.
    init() {}

    /// Creates a branch node from its children and the separator keys between them.
    init(children: [PersistentMapNode], separators: [Key]) {
        precondition(separators.count == children.count - 1, "one separator between two children")
        self.children = children
        keys = separators
    }

    var isLeaf: Bool { children.isEmpty }

    /// The number of entries in a leaf or children in a branch.
    var width: Int { isLeaf ? keys.count : children.count }

    var last: (key: Key, value: Value)? {
        if let child = children.last { return child.last }
        guard let key = keys.last, let value = values.last else { return nil }
        return (key, value)
    }

    /// The first index whose key is not before `key`.
    func lowerBound(of key: Key) -> Int {
        keys.firstIndexAfter { !Key.isOrdered($0, before: key) }
    }

    /// Returns the index of the child whose range contains `key`, which is the number of separators at or below `key`.
    func child(holding key: Key) -> Int {
        let index = lowerBound(of: key)
        return index < keys.count && keys[index] == key ? index + 1 : index
    }

    func value(for key: Key) -> Value? {
        guard isLeaf else { return children[child(holding: key)].value(for: key) }
        let index = lowerBound(of: key)
        guard index < keys.count, keys[index] == key else { return nil }
        return values[index]
    }

    func visit<E: Error>(_ body: (Key, Value) throws(E) -> Void) throws(E) {
        for child in children { try child.visit(body) }
        var index = 0
        try values.forEachBorrowed { value throws(E) in
            try body(keys[index], value)
            index += 1
        }
    }

    mutating func modify<R, E: Error>(
        _ key: Key, _ body: (inout Value) throws(E) -> R
    ) throws(E) -> R? {
        guard isLeaf else { return try children[child(holding: key)].modify(key, body) }
        let index = lowerBound(of: key)
        guard index < keys.count, keys[index] == key else { return nil }
        return try body(&values[index])
    }

    mutating func set(_ value: Value, for key: Key, split: inout Split?) -> Value? {
        guard isLeaf else {
            let index = child(holding: key)
            var below: Split?
            let old = children[index].set(value, for: key, split: &below)
            if let below {
                keys.insert(below.separator, at: index)
                children.insert(below.right, at: index + 1)
                if width > Self.widthMax { split = splitBranch(appended: index + 2 == width) }
            }
            return old
        }
        let index = lowerBound(of: key)
        if index < keys.count, keys[index] == key {
            let old = values[index]
            values[index] = value
            return old
        }
        keys.insert(key, at: index)
        values.insert(value, at: index)
        if width > Self.widthMax { split = splitLeaf(appended: index + 1 == width) }
        return nil
    }

    /// Splits a B+tree leaf. If the new key is the largest, only that key moves to the new leaf, so that ascending
    /// inserts leave full nodes.
    private mutating func splitLeaf(appended: Bool) -> Split {
        let cut = appended ? keys.count - 1 : keys.count / 2
        var right = PersistentMapNode()
        right.keys = Array(keys[cut...])
        right.values = Array(values[cut...])
        keys.removeSubrange(cut...)
        values.removeSubrange(cut...)
        return Split(separator: right.keys[0], right: right)
    }

    /// Splits a branch. Each half keeps at least two children, so that a child always has a sibling to merge with.
    private mutating func splitBranch(appended: Bool) -> Split {
        let cut = appended ? children.count - 2 : children.count / 2
        let right = PersistentMapNode(
            children: Array(children[cut...]), separators: Array(keys[cut...]))
        let separator = keys[cut - 1]
        children.removeSubrange(cut...)
        keys.removeSubrange((cut - 1)...)
        return Split(separator: separator, right: right)
    }

    mutating func remove(_ key: Key) -> Value? {
        guard isLeaf else {
            let index = child(holding: key)
            guard let old = children[index].remove(key) else { return nil }
            if children[index].width < Self.widthMin { rebalance(around: index) }
            return old
        }
        let index = lowerBound(of: key)
        guard index < keys.count, keys[index] == key else { return nil }
        keys.remove(at: index)
        return values.remove(at: index)
    }

    /// Merges an underfull child with a sibling, and splits the result if it is too wide.
    private mutating func rebalance(around index: Int) {
        precondition(children.count > 1, "a branch has at least two children")
        let left = index > 0 ? index - 1 : index
        let right = children.remove(at: left + 1)
        let separator = keys.remove(at: left)
        children[left].merge(right, separator: separator)
        guard children[left].width > Self.widthMax else { return }
        let split = children[left].splitInHalf()
        keys.insert(split.separator, at: left)
        children.insert(split.right, at: left + 1)
    }

    private mutating func splitInHalf() -> Split {
        isLeaf ? splitLeaf(appended: false) : splitBranch(appended: false)
    }

    private mutating func merge(_ right: PersistentMapNode, separator: Key) {
        if isLeaf {
            keys += right.keys
            values += right.values
        } else {
            keys.append(separator)
            keys += right.keys
            children += right.children
        }
    }
}
