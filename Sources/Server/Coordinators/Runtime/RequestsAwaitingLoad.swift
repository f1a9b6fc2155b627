internal import Model
internal import Ports

/// A queue of requests that arrive while a coordinator loads its log. They wait briefly, because loading is usually
/// fast and a rejected client backs off for much longer. Confined to the partition's loop.
final class RequestsAwaitingLoad {
    /// The maximum number of requests that can wait for the coordinator to load. Further requests are rejected.
    static let waitingMax = 10_000
    /// The time after the first request's arrival at which all waiting requests are released.
    static let timeout = Duration.milliseconds(200)

    private let loop: any EventLoop
    private var waiting: [() -> Void] = []
    private var timer: TimerID?

    init(on loop: any EventLoop) { self.loop = loop }

    /// Queues `body` until `releaseAll()` is called or the timeout expires. Returns false if the queue is full.
    func add(_ body: @escaping () -> Void) -> Bool {
        guard waiting.count < Self.waitingMax else { return false }
        waiting.append(body)
        guard timer == nil else { return true }
        timer = loop.scheduleTimer(at: loop.now + Self.timeout) { [weak self] in
            self?.timer = nil
            self?.releaseAll()
        }
        return true
    }

    /// Releases all waiting requests in arrival order.
    func releaseAll() {
        if let timer { loop.cancelTimer(timer) }
        timer = nil
        let waited = waiting
        waiting = []
        for body in waited { body() }
    }
}
