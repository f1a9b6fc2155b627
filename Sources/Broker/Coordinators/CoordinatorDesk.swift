internal import Bytes
internal import Coordination
internal import Model
internal import Ports

/// What the household of every coordinator has, whatever it coordinates: the log of one leadership, the requests that
/// wait for their answers, and a timer. Lives on the partition's loop.
///
/// Answers leave when everything they rest on is committed: those of a write with it, others behind the last write of
/// their key.
final class CoordinatorDesk<Reply> {
    private enum State {
        case loading
        case active
        /// The log could not be read.
        case failed
        /// The leadership is over.
        case closed
    }

    /// A request that was not answered yet.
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
    ///   - patience: how long a request waits for a commit.
    ///   - refuse: an error as an answer.
    init(
        _ partition: Partition, epoch: LeaderEpoch, patience: Duration,
        refuse: @escaping (ErrorCode) -> Reply
    ) {
        log = CoordinatorLog(partition, epoch: epoch)
        loop = partition.shard.loop
        early = EarlyRequests(on: loop)
        commits = CommitQueue(log, on: loop, patience: patience)
        self.refuse = refuse
    }

    /// Nil if requests are served, else what they are told.
    var refusal: ErrorCode? {
        switch state {
        case .loading: .coordinatorLoadInProgress
        case .active: log.isCurrent ? nil : .notCoordinator
        case .failed, .closed: .notCoordinator
        }
    }

    /// Calls `body` with what requests are told, nil if they are served. While the log is being read it waits for that,
    /// for a moment.
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) {
        let isWaiting = isLoading && early.add { [self] in body(refusal) }
        if !isWaiting { body(refusal) }
    }

    var isLoading: Bool { if case .loading = state { true } else { false } }
    var isActive: Bool { if case .active = state { true } else { false } }

    // MARK: Life

    /// Reads the log, and calls `serve` with how much that was and how long it took.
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
                // Another leader may not have the end of it, and what was told of it would go back.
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

    /// The leadership is over: whoever waits must ask the next coordinator.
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

    /// Notes who waits for an answer about `key`, and gives it a name; nil if too many do, who are sent away.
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

    /// What a request that was not answered yet is about.
    func subject(of ticket: Ticket) -> Identifier? { asked[ticket]?.key }

    /// Answers behind the last write of what the request is about.
    func deliver(_ ticket: Ticket, _ reply: Reply) {
        guard let key = asked[ticket]?.key else { return }
        guard !commits.isCommitted(key) else {
            answer(ticket, reply)
            return
        }
        commits.whenCommitted(key) { [weak self] in self?.answer(ticket, reply, unless: $0) }
    }

    /// Answers now, with the error if there is one.
    func answer(_ ticket: Ticket, _ reply: Reply, unless error: ErrorCode = .none) {
        asked.removeValue(forKey: ticket)?.answer(error == .none ? reply : refuse(error))
    }

    // MARK: Time

    /// Has `body` run at `next`, or at an earlier time that was asked for before.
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
