/// A sorted set with structural sharing between copies, implemented as a `PersistentMap` without values.
public struct PersistentSet<Element: OrderedKey>: Sendable, Equatable {
    private struct Present: Sendable, Equatable {}
    private var map = PersistentMap<Element, Present>()

    /// An empty set.
    public init() {}

    public var isEmpty: Bool { map.isEmpty }
    public var count: Int { map.count }

    /// Whether `element` is in the set.
    public func contains(_ element: Element) -> Bool { map.contains(element) }

    /// Inserts `element`. Returns true if it was not already in the set.
    @discardableResult
    public mutating func insert(_ element: Element) -> Bool {
        map.set(Present(), for: element) == nil
    }

    /// Removes `element`. Returns true if it was in the set.
    @discardableResult
    public mutating func remove(_ element: Element) -> Bool { map.remove(element) != nil }

    /// All elements, ascending.
    public var elements: [Element] { map.keys }

    /// All elements, ascending, for a caller that may stop early.
    var lazyElements: some Sequence<Element> { map.lazy.map(\.key) }
}
