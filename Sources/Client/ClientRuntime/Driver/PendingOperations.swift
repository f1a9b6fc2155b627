internal import ClientCore
internal import Model
internal import Ports

/// The completion handlers of pending operations, by the operation ID that the state machine reports.
struct CompletionTable<Outcome> {
    private var completions: [UInt64: (Outcome) -> Void] = [:]
    private var lastID: UInt64 = 0

    /// Stores a completion handler and returns a new operation ID for it.
    mutating func add(_ completion: @escaping (Outcome) -> Void) -> UInt64 {
        lastID += 1
        completions[lastID] = completion
        return lastID
    }

    mutating func remove(_ id: UInt64) -> ((Outcome) -> Void)? {
        completions.removeValue(forKey: id)
    }
}

/// The poll that a consumer or share consumer has in progress. At most one poll may be pending at a time.
final class PendingPoll<Element> {
    typealias Outcome = Result<[Element], ClientError>
    typealias Take = () throws(ClientError) -> [Element]

    private let loop: any EventLoop
    private var pending: (take: Take, timer: TimerID?, then: (Outcome) -> Void)?
    private var isInterrupted = false

    init(on loop: any EventLoop) { self.loop = loop }

    /// Throws if a poll cannot start now.
    func checkCanStart() throws(ClientError) {
        guard !isInterrupted else { throw .closed }
        guard pending == nil else { throw .limitExceeded(limit: 1, of: "polls of one consumer") }
    }

    /// Completes as soon as `take` returns elements or throws, or with an empty array after `timeout`.
    func start(timeout: Duration, take: @escaping Take, then: @escaping (Outcome) -> Void) {
        pending = (take, nil, then)
        completeIfReady()
        guard pending != nil, pending?.timer == nil else { return }
        pending?.timer = loop.scheduleTimer(at: loop.now + timeout) { [weak self] in
            self?.complete(with: .success([]))
        }
    }

    func completeIfReady() {
        guard let take = pending?.take else { return }
        let outcome = Outcome(catching: take)
        if outcome.value?.isEmpty != true { complete(with: outcome) }
    }

    func complete(with outcome: Outcome) {
        guard let poll = pending.take() else { return }
        if let timer = poll.timer { loop.cancelTimer(timer) }
        poll.then(outcome)
    }

    /// Fails the pending poll and all later polls with `closed`.
    func interrupt() {
        isInterrupted = true
        complete(with: .failure(.closed))
    }
}
