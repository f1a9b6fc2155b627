internal import Bytes
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore

/// The runtime that all coordinator types share, like Kafka's `CoordinatorRuntime`. It holds the log for one leader
/// epoch, the pending requests and a timer. Confined to the partition's loop.
///
/// A response is sent only when the state that it depends on is committed. A write waits for its own records, and a
/// read waits for the last write to its key.
final class CoordinatorRuntime<Reply> {
    private enum State {
        case loading
        case active
        /// The log could not be read.
        case failed
        /// This broker no longer leads the partition.
        case closed
    }

    /// A request that awaits its response.
    private struct PendingRequest {
        let key: Identifier
        let respond: (Reply) -> Void
    }

    let log: CoordinatorLog
    let commits: DeferredEventQueue
    private let loop: any EventLoop
    private let makeErrorReply: (ErrorCode) -> Reply
    private var state = State.loading
    private let awaitingLoad: RequestsAwaitingLoad
    private var pendingRequests: [RequestTicket: PendingRequest] = [:]
    private var nextTicket: UInt64 = 0
    private var timer: (id: TimerID, due: Instant)?

    /// - Parameters:
    ///   - writeTimeout: How long a request waits for a commit.
    ///   - makeErrorReply: Builds an error response.
    init(
        _ partition: Partition, epoch: LeaderEpoch, writeTimeout: Duration,
        makeErrorReply: @escaping (ErrorCode) -> Reply
    ) {
        log = CoordinatorLog(partition, epoch: epoch)
        loop = partition.context.loop
        awaitingLoad = RequestsAwaitingLoad(on: loop)
        commits = DeferredEventQueue(log, on: loop, writeTimeout: writeTimeout)
        self.makeErrorReply = makeErrorReply
    }

    /// The error with which the coordinator currently rejects requests, or nil if it accepts them.
    var rejection: ErrorCode? {
        switch state {
        case .loading: .coordinatorLoadInProgress
        case .active: log.isCurrent ? nil : .notCoordinator
        case .failed, .closed: .notCoordinator
        }
    }

    /// Calls `body` with the coordinator's current error, or with nil if it serves requests. While the log is loading,
    /// the call is delayed by up to `RequestsAwaitingLoad.timeout`.
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) {
        let isWaiting = isLoading && awaitingLoad.add { [self] in body(rejection) }
        if !isWaiting { body(rejection) }
    }

    var isLoading: Bool { if case .loading = state { true } else { false } }
    var isActive: Bool { if case .active = state { true } else { false } }

    // MARK: Lifecycle

    /// Loads the log, and then calls `serve` with the number of bytes read and the elapsed time.
    func load(
        each: @escaping (CoordinatorLog.Entry) throws(DecodeError) -> Void,
        failed: @escaping (CoordinatorLog.LoadError) -> Void,
        serve: @escaping (_ bytes: Int, _ took: Duration) -> Void
    ) {
        let began = loop.now
        log.load(each: each) { [weak self] result in
            guard let self, self.isLoading else { return }
            switch result {
            case .success(let read):
                // Wait until the loaded records are committed. Otherwise a later leader could lack state that clients
                // have already seen.
                self.commits.wait(for: read.end, waitsIndefinitely: true) { [weak self] error in
                    guard let self, self.isLoading, error == .none else { return }
                    self.state = .active
                    serve(read.bytes, self.loop.now - began)
                    self.awaitingLoad.releaseAll()
                }
            case .failure(.leadershipLost): self.close()
            case .failure(let error):
                self.state = .failed
                failed(error)
                self.awaitingLoad.releaseAll()
            }
        }
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() {
        state = .closed
        if let timer { loop.cancelTimer(timer.id) }
        timer = nil
        commits.close()
        awaitingLoad.releaseAll()
        let outstanding = pendingRequests.sorted { $0.key < $1.key }
        pendingRequests = [:]
        for (_, request) in outstanding { request.respond(makeErrorReply(.notCoordinator)) }
    }

    // MARK: Requests

    /// Registers a request for `key` and returns the `RequestTicket` that identifies it. If too many requests are
    /// pending, responds with COORDINATOR_NOT_AVAILABLE and returns nil.
    func register(_ key: Identifier, _ respond: @escaping (Reply) -> Void) -> RequestTicket? {
        guard pendingRequests.count < DeferredEventQueue.waitingMax else {
            respond(makeErrorReply(.coordinatorNotAvailable))
            return nil
        }
        let ticket = RequestTicket(nextTicket)
        nextTicket += 1
        pendingRequests[ticket] = PendingRequest(key: key, respond: respond)
        return ticket
    }

    /// Returns the key, such as the group ID or transactional ID, under which a pending request was registered.
    func requestKey(of ticket: RequestTicket) -> Identifier? { pendingRequests[ticket]?.key }

    /// Sends the response once the last write to the request's key is committed.
    func completeWhenCommitted(_ ticket: RequestTicket, _ reply: Reply) {
        guard !commits.areAllWritesCommitted, let key = requestKey(of: ticket),
            !commits.isCommitted(key)
        else {
            complete(ticket, reply)
            return
        }
        commits.whenCommitted(key) { [weak self] in self?.complete(ticket, reply, unless: $0) }
    }

    /// Sends `reply` immediately, or an error response if `error` is set.
    func complete(_ ticket: RequestTicket, _ reply: Reply, unless error: ErrorCode = .none) {
        pendingRequests.removeValue(forKey: ticket)?.respond(
            error == .none ? reply : makeErrorReply(error))
    }

    // MARK: Time

    /// Sets the coordinator's timer to run `body` at the time `next`, unless the timer is already set for that time or
    /// earlier. The timer holds `owner` weakly and passes it to `body`. A `body` that captures nothing needs no
    /// allocation, which matters because coordinators call this method after every event.
    func arm<Owner: AnyObject>(
        at next: Instant?, for owner: Owner, _ body: @escaping (Owner) -> Void
    ) {
        guard isActive, let next else { return }
        if let timer {
            guard next < timer.due else { return }
            loop.cancelTimer(timer.id)
        }
        let id = loop.scheduleTimer(at: next) { [weak self, weak owner] in
            self?.timer = nil
            if let owner { body(owner) }
        }
        timer = (id, next)
    }
}
