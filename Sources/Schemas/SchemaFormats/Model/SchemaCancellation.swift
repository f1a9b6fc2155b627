/// The cooperative cancellation of parsing, printing and comparing schemas, and of decoding and validating records.
///
/// These operations are synchronous, so they cannot use the cancellation of a task. A caller instead runs them inside
/// `withCheck`, and they call the check at short intervals. A cancelled operation throws or returns an incomplete
/// result, so the caller must discard all results once its check has returned true.
public enum SchemaCancellation {
    /// A wrapper that keeps the function type out of the task-local value's type. When Swift 6.3.1 optimizes
    /// `TaskLocal.withValue` for a function type, it passes null type metadata to the runtime, and the process crashes.
    private struct Check {
        let isCancelled: @Sendable () -> Bool
    }

    @TaskLocal private static var check: Check?

    /// The error message of a cancelled operation.
    public static let message = "The schema operation was cancelled."

    /// The number of decoding steps between two cancellation checks.
    public static let stepsPerCheck = 256

    /// True if the caller of the current operation no longer needs its result.
    public static var isCancelled: Bool { check?.isCancelled() ?? false }

    /// Runs `body`. The schema operations in it stop soon after `isCancelled` starts to return true.
    public static func withCheck<Result>(
        _ isCancelled: @escaping @Sendable () -> Bool, _ body: () -> Result
    ) -> Result {
        $check.withValue(Check(isCancelled: isCancelled), operation: body)
    }

    /// Returns true if the operation is cancelled, but runs the check only once for every `stepsPerCheck` steps. A
    /// decoder calls this method before it subtracts `steps` from its `remaining` budget.
    static func isCancelled(spending steps: Int, of remaining: Int) -> Bool {
        remaining / stepsPerCheck != (remaining - steps) / stepsPerCheck && isCancelled
    }

    /// Checks whether the current operation must stop.
    ///
    /// - Throws: ``SchemaError`` if the operation is cancelled.
    public static func throwIfCancelled() throws(SchemaError) {
        if isCancelled { throw SchemaError(message) }
    }
}
