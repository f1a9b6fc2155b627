package import ClientModel
package import Ports
internal import Synchronization

/// The result of an operation on an event loop, which one task awaits. Only the first result counts, so the operation
/// and its cancellation may race.
package final class OperationResult<Value: Sendable>: Sendable {
    private enum State {
        case pending(CheckedContinuation<Value, Never>?)
        case resolved(Value)
    }

    private let state = Mutex(State.pending(nil))

    package init() {}

    package var isResolved: Bool {
        state.withLock { if case .resolved = $0 { true } else { false } }
    }

    package func resolve(_ value: Value) {
        let waiter = state.withLock { state -> CheckedContinuation<Value, Never>? in
            guard case .pending(let waiter) = state else { return nil }
            state = .resolved(value)
            return waiter
        }
        waiter?.resume(returning: value)
    }

    /// Waits for the result. `onCancel` runs if the task is or becomes cancelled, and must cause a result eventually.
    package func value(onCancel: @Sendable () -> Void) async -> Value {
        await withTaskCancellationHandler(
            operation: {
                await withCheckedContinuation { continuation in
                    state.withLock { state in
                        guard case .resolved(let value) = state else {
                            state = .pending(continuation)
                            return
                        }
                        continuation.resume(returning: value)
                    }
                }
            }, onCancel: onCancel)
    }
}

extension LoopBound {
    /// Starts an operation on the loop, and waits until it passes its result to the given function, even if the task is
    /// cancelled.
    func result<Output: Sendable>(
        _ start: @escaping @Sendable (Value, @escaping @Sendable (Output) -> Void) -> Void
    ) async -> Output {
        await withCheckedContinuation { continuation in
            post { start($0) { continuation.resume(returning: $0) } }
        }
    }

    /// Like `result`, for an operation that has no result.
    package func completion(
        _ start: @escaping @Sendable (Value, @escaping @Sendable () -> Void) -> Void
    ) async {
        await result { value, done in start(value) { done(()) } }
    }

    /// Runs `body` on the loop, and returns its result or throws its error.
    package func value<Output: Sendable, Failure>(
        _ body: @escaping @Sendable (Value) throws(Failure) -> Output
    ) async throws(Failure) -> Output {
        let outcome: Result<Output, Failure> = await result { value, done in
            done(Result { () throws(Failure) in try body(value) })
        }
        return try outcome.get()
    }

    /// Starts an operation on the loop and waits for its result. If the task is cancelled first, `interrupt` runs on
    /// the loop after `start`, and must make the operation complete.
    package func perform<Output: Sendable>(
        _ start: @escaping @Sendable (Value, OperationResult<Output>) -> Void,
        interrupt: @escaping @Sendable (Value, OperationResult<Output>) -> Void
    ) async -> Output {
        let result = OperationResult<Output>()
        post { start($0, result) }
        return await result.value {
            post { if !result.isResolved { interrupt($0, result) } }
        }
    }

    /// Starts an operation on the loop and waits for its result. If the task is cancelled, this method throws
    /// `cancelled`, and an operation that has started continues in the background.
    package func perform<Output: Sendable>(
        _ start: @escaping @Sendable (Value, OperationResult<Result<Output, ClientError>>) -> Void
    ) async throws(ClientError) -> Output {
        guard !Task.isCancelled else { throw .cancelled }
        return try await perform(start, interrupt: { $1.resolve(.failure(.cancelled)) }).get()
    }
}
