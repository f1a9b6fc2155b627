import Model
import Ports

/// A flusher for directories that a test never writes to. Every operation traps.
final class TrappingFlusher: Flusher {
    let busySince: Instant? = nil

    func sync(
        _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) { preconditionFailure("This test must not sync files.") }

    func perform(_ work: @escaping @Sendable () -> Void) {
        preconditionFailure("This test must not start background work.")
    }
}
