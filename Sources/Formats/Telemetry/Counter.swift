private import Synchronization

/// A monotonic counter with a single writer, the event loop that registered it. Any thread may read it.
///
/// With a single writer, an increment needs no atomic read-modify-write instruction. Each loop therefore registers its
/// own counter (a cell), and the registry sums the cells.
public final class Counter: Sendable {
    private let cell = Atomic<Int64>(0)

    init() {}

    /// Adds `amount`, which must not be negative. Must be called on the owning loop.
    public func add(_ amount: Int64 = 1) {
        assert(amount >= 0, "a counter must not decrease")
        cell.store(cell.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }

    /// The current value of the counter.
    public var value: Int64 { cell.load(ordering: .relaxed) }
}

/// A gauge with a single writer, the event loop that registered it. Any thread may read it.
public final class Gauge: Sendable {
    private let cell = Atomic<Int64>(0)

    init() {}

    /// Sets the value. Must be called on the owning loop.
    public func set(_ level: Int64) { cell.store(level, ordering: .relaxed) }

    /// Adds `change`, which may be negative. Must be called on the owning loop.
    public func add(_ change: Int64) { set(value &+ change) }

    /// The current value.
    public var value: Int64 { cell.load(ordering: .relaxed) }
}
