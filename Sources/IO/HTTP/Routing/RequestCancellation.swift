internal import Synchronization

/// The signal that no client waits for the response to a request any longer. Safe to use from any thread.
///
/// A handler must still respond to a cancelled request, because a client that has only closed its sending side can
/// read the response.
public final class RequestCancellation: Sendable {
    private let flag = Atomic(false)

    public init() {}

    public var isCancelled: Bool { flag.load(ordering: .relaxed) }

    public func cancel() { flag.store(true, ordering: .relaxed) }
}
