internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore

/// The connection's handle on a fetch request that is served by another event loop, the one that holds its session.
///
/// Lives on the connection's loop. Work posted to a loop keeps its order, so the session receives the requests of one
/// connection in order, and an interruption never overtakes its request.
final class ForwardedFetch: ParkedFetch {
    /// The state of a forwarded fetch that is confined to the event loop of its fetch session.
    private final class OwnerState {
        var operation: FetchOperation?
    }

    private(set) var isCompleted = false
    private let ownerState: LoopBound<OwnerState>

    /// Starts a fetch on `owner`, the shard that holds the fetch session.
    ///
    /// - Parameter begin: runs on the loop of `owner` and returns the operation if it has to wait. It calls `completed`
    ///   once, with the throttle time of the response.
    init(
        to owner: LoopBound<Shard>, from connection: ClientConnection?, on loop: any EventLoop,
        begin:
            @escaping @Sendable (Shard, _ completed: @escaping (Duration) -> Void) ->
            FetchOperation?
    ) {
        let ownerState = LoopBound(OwnerState(), on: owner.loop)
        self.ownerState = ownerState
        let local = LoopBound((self, connection), on: loop)
        owner.postCoalesced { shard in
            ownerState.take().operation = begin(shard) { throttleTime in
                local.postCoalesced { fetch, connection in
                    fetch.isCompleted = true
                    connection?.mute(for: throttleTime)
                }
            }
        }
    }

    func interrupt() {
        guard !isCompleted else { return }
        ownerState.postCoalesced { $0.operation?.interrupt() }
    }

    /// Does nothing. The fetch session cache ends the operation on its own event loop.
    func processEnded() {}
}
