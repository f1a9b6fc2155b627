internal import Synchronization

/// An atomic reference count that lets one thread close a resource while others use it. The resource is released when
/// it is both closed and unused.
///
/// Legal transitions: open → closed (references remain) → released. No reference is acquired after `close`.
struct ClosableReferenceCount: ~Copyable, Sendable {
    private static let closed = 1 << 61
    private static let ended = 1 << 62

    /// The number of references, combined with flag bits for the closed and released states.
    private let state = Atomic<Int>(0)

    /// Acquires a reference to the resource. Returns false if the resource is closed, in which case the caller must not
    /// use it.
    func tryAcquire() -> Bool {
        let before = state.wrappingAdd(1, ordering: .acquiring).oldValue
        return before < Self.closed
    }

    /// Releases a reference. It must be called even if `tryAcquire` returned false. Returns true if the caller must
    /// release the resource.
    func release() -> Bool {
        let after = state.wrappingSubtract(1, ordering: .acquiringAndReleasing).newValue
        return after == Self.closed && claimCleanup()
    }

    /// Marks the resource as closed. This method is idempotent. Returns true if the caller must release the resource.
    func close() -> Bool {
        let before = state.bitwiseOr(Self.closed, ordering: .acquiringAndReleasing).oldValue
        return before == 0 && claimCleanup()
    }

    private func claimCleanup() -> Bool {
        state.compareExchange(
            expected: Self.closed, desired: Self.closed | Self.ended,
            ordering: .acquiringAndReleasing
        ).exchanged
    }

    /// Whether the resource has been released.
    var isEnded: Bool { state.load(ordering: .acquiring) & Self.ended != 0 }
}
