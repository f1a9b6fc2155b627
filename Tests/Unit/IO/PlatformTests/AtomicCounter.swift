import Synchronization

@testable import Platform

/// A thread-safe counter.
final class AtomicCounter: Sendable {
    private let number = Atomic<Int>(0)
    func add() { number.wrappingAdd(1, ordering: .sequentiallyConsistent) }
    var value: Int { number.load(ordering: .sequentiallyConsistent) }
}

final class SharedReferenceCount: Sendable {
    let count = ClosableReferenceCount()
}
