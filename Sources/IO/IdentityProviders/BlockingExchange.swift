internal import Bytes
internal import Platform
internal import Ports
internal import Synchronization

/// One side of a SASL mechanism whose steps may block.
protocol BlockingMechanism: Sendable {
    associatedtype Step: Sendable

    mutating func evaluate(_ token: SharedBytes) throws(LoginError) -> Step
}

/// An `ExternalSASLExchange` that runs the steps of a mechanism on a worker pool.
final class BlockingExchange<Mechanism: BlockingMechanism>: ExternalSASLExchange {
    typealias Step = Mechanism.Step

    private let mechanism: Mutex<Mechanism>
    private let pool: BoundedWorkerPool

    init(_ mechanism: Mechanism, on pool: BoundedWorkerPool) {
        self.mechanism = Mutex(mechanism)
        self.pool = pool
    }

    func evaluate(
        _ token: SharedBytes, completion: @escaping @Sendable (Result<Step, LoginError>) -> Void
    ) {
        // Copy the token, so that a queued step does not retain the connection's read buffer.
        let token = token.detached()
        let isQueued = pool.submit { [weak self] in
            // Skip the step if its connection closed while it was queued.
            guard let self else { return }
            let result: Result<Step, LoginError> = mechanism.withLock { mechanism in
                do throws(LoginError) {
                    return .success(try mechanism.evaluate(token))
                } catch {
                    return .failure(error)
                }
            }
            completion(result)
        }
        guard !isQueued else { return }
        let cause = "\(pool.pendingMax) authentication steps are already pending"
        completion(.failure(LoginError(cause, isRetriable: true)))
    }
}
