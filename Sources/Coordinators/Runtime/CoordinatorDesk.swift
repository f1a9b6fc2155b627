internal import Bytes
internal import Coordination
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore

/// The runtime that all coordinator types share, like Kafka's `CoordinatorRuntime`. It holds the log for one leader
/// epoch, the pending requests and a timer. Confined to the partition's loop.
///
/// A response is sent only when the state that it depends on is committed. A write waits for its own records, and a
/// read waits for the last write to its key.
final class CoordinatorDesk<Reply> {
    private enum State {
        case loading
        case active
        /// The log could not be read.
        case failed
        /// This broker no longer leads the partition.
        case closed
    }

    /// A request that awaits its response.
    private struct Asked {
        let key: Identifier
        let answer: (Reply) -> Void
    }

    let log: CoordinatorLog
    let commits: CommitQueue
    private let loop: any Loop
    private let refuse: (ErrorCode) -> Reply
    private var state = State.loading
    private let early: EarlyRequests
    private var asked: [Ticket: Asked] = [:]
    private var nextTicket: UInt64 = 0
    private var timer: (id: TimerID, due: Instant)?

    /// - Parameters:
    ///   - patience: How long a request waits for a commit.
    ///   - refuse: Builds an error response.
    init(
        _ partition: Partition, epoch: LeaderEpoch, patience: Duration,
        refuse: @escaping (ErrorCode) -> Reply
    ) {
        log = CoordinatorLog(partition, epoch: epoch)
        loop = partition.context.loop
        early = EarlyRequests(on: loop)
        commits = CommitQueue(log, on: loop, patience: patience)
        self.refuse = refuse
    }

    /// The error that requests currently receive, or nil if the coordinator serves them.
    var refusal: ErrorCode? {
        switch state {
        case .loading: .coordinatorLoadInProgress
        case .active: log.isCurrent ? nil : .notCoordinator
        case .failed, .closed: .notCoordinator
        }
    }

    /// Calls `body` with `refusal`. While the log is loading, the call is delayed by up to `EarlyRequests.patience`.
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) {
        let isWaiting = isLoading && early.add { [self] in body(refusal) }
        if !isWaiting { body(refusal) }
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
                self.commits.wait(for: read.end, isPatient: true) { [weak self] error in
                    guard let self, self.isLoading, error == .none else { return }
                    self.state = .active
                    serve(read.bytes, self.loop.now - began)
                    self.early.answer()
                }
            case .failure(.overtaken): self.close()
            case .failure(let error):
                self.state = .failed
                failed(error)
                self.early.answer()
            }
        }
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() {
        state = .closed
        if let timer { loop.disarm(timer.id) }
        timer = nil
        commits.close()
        early.answer()
        let unanswered = asked.sorted { $0.key < $1.key }
        asked = [:]
        for (_, request) in unanswered { request.answer(refuse(.notCoordinator)) }
    }

    // MARK: Requests

    /// Registers a request for `key` and returns its ticket. If too many requests are pending, responds with
    /// COORDINATOR_NOT_AVAILABLE and returns nil.
    func take(_ key: Identifier, _ answer: @escaping (Reply) -> Void) -> Ticket? {
        guard asked.count < CommitQueue.waitingMax else {
            answer(refuse(.coordinatorNotAvailable))
            return nil
        }
        let ticket = Ticket(nextTicket)
        nextTicket += 1
        asked[ticket] = Asked(key: key, answer: answer)
        return ticket
    }

    /// Returns the key of a pending request.
    func subject(of ticket: Ticket) -> Identifier? { asked[ticket]?.key }

    /// Sends the response once the last write to the request's key is committed.
    func deliver(_ ticket: Ticket, _ reply: Reply) {
        guard let key = asked[ticket]?.key else { return }
        guard !commits.isCommitted(key) else {
            answer(ticket, reply)
            return
        }
        commits.whenCommitted(key) { [weak self] in self?.answer(ticket, reply, unless: $0) }
    }

    /// Sends `reply` immediately, or an error response if `error` is set.
    func answer(_ ticket: Ticket, _ reply: Reply, unless error: ErrorCode = .none) {
        asked.removeValue(forKey: ticket)?.answer(error == .none ? reply : refuse(error))
    }

    // MARK: Time

    /// Schedules `body` for `next`, unless a timer is already set for that time or earlier.
    func arm(at next: Instant?, _ body: @escaping () -> Void) {
        guard isActive, let next else { return }
        if let timer {
            guard next < timer.due else { return }
            loop.disarm(timer.id)
        }
        let id = loop.arm(at: next) { [weak self] in
            self?.timer = nil
            body()
        }
        timer = (id, next)
    }
}
