internal import ClientRuntime
internal import Platform

/// The threads on which one producer or consumer calls a serde that has to block, for example to fetch a schema.
///
/// Swift's cooperative pool has one thread for each core, so a few blocked serdes would stop all tasks of the process.
/// No thread starts until the first call. The number of queued calls is bounded because each caller waits.
struct SerdeWorkers: Sendable {
    /// The maximum number of concurrent calls. A queued call usually finds its schema in the cache when it starts.
    private static let threadsMax = 4

    private let pool = WorkerPool(name: "kafka-serde", threadsMax: threadsMax)

    /// Runs `work` on a worker thread, and suspends until it returns.
    ///
    /// - Throws: `CancellationError` as soon as the task is cancelled. Work that has started continues, and its result
    ///   is discarded.
    func run<Output: Sendable>(_ work: @escaping @Sendable () throws -> Output)
        async throws(CancellationError) -> Result<Output, any Error>
    {
        guard !Task.isCancelled else { throw CancellationError() }
        let result = OperationResult<Result<Output, any Error>?>()
        pool.run { if !result.isResolved { result.resolve(Result(catching: work)) } }
        guard let outcome = await result.value(onCancel: { result.resolve(nil) }) else {
            throw CancellationError()
        }
        return outcome
    }
}
