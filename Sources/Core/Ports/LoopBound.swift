/// A `Sendable` wrapper for a value that may be accessed only on its own event loop, like SwiftNIO's `NIOLoopBound`.
///
/// Loops pass references to each other in posted work, for example to notify a connection that an append is complete.
/// The compiler cannot verify that the value is unwrapped on the right loop, so this type checks it at run time, even
/// in release builds.
@frozen
public struct LoopBound<Value>: @unchecked Sendable {
    // SAFETY: `value` is touched only in `take`, which traps on any other loop than the owner's.
    @usableFromInline let value: Value

    /// The loop that owns the value.
    public let loop: any EventLoop

    @inlinable
    public init(_ value: Value, on loop: any EventLoop) {
        self.value = value
        self.loop = loop
    }

    /// Returns the value. Traps if called outside the owning loop.
    @inlinable
    public func take() -> Value {
        precondition(loop.isCurrent, "accessed outside the owning event loop")
        return value
    }

    /// Runs `body` with the value: immediately if the caller is on the owning loop, and otherwise by posting it there.
    @inlinable
    public func run(_ body: @escaping @Sendable (Value) -> Void) {
        if loop.isCurrent {
            body(value)
        } else {
            post(body)
        }
    }

    /// Runs a short `body` with the value on the owning event loop, like `run`, but coalesces wake-ups of that loop.
    /// See `EventLoop.postCoalesced`.
    @inlinable
    public func runCoalesced(_ body: @escaping @Sendable (Value) -> Void) {
        if loop.isCurrent {
            body(value)
        } else {
            postCoalesced(body)
        }
    }

    /// Posts `body` to the owning loop, where it runs later with the value.
    @inlinable
    public func post(_ body: @escaping @Sendable (Value) -> Void) {
        loop.post { body(take()) }
    }

    /// Posts a short `body` to the owning event loop, like `post`, but coalesces wake-ups of that loop. See
    /// `EventLoop.postCoalesced`.
    @inlinable
    public func postCoalesced(_ body: @escaping @Sendable (Value) -> Void) {
        loop.postCoalesced { body(take()) }
    }
}
