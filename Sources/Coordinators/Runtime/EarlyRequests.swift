internal import Model
internal import Ports

/// A queue of requests that arrive while a coordinator loads its log. They wait briefly, because loading is usually
/// fast and a rejected client backs off for much longer. Confined to the partition's loop.
final class EarlyRequests {
    /// The most requests that can wait. Further requests are rejected.
    static let waitingMax = 10_000
    /// The time after the first request's arrival at which all waiting requests are released.
    static let patience = Duration.milliseconds(200)

    private let loop: any Loop
    private var waiting: [() -> Void] = []
    private var timer: TimerID?

    init(on loop: any Loop) { self.loop = loop }

    /// Queues `body` until `answer()` is called or the timeout expires. Returns false if the queue is full.
    func add(_ body: @escaping () -> Void) -> Bool {
        guard waiting.count < Self.waitingMax else { return false }
        waiting.append(body)
        guard timer == nil else { return true }
        timer = loop.arm(at: loop.now + Self.patience) { [weak self] in
            self?.timer = nil
            self?.answer()
        }
        return true
    }

    /// Releases all waiting requests in arrival order.
    func answer() {
        if let timer { loop.disarm(timer) }
        timer = nil
        let waited = waiting
        waiting = []
        for body in waited { body() }
    }
}
