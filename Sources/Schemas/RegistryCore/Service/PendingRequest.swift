internal import Bytes
internal import HTTP
internal import Model
internal import Ports
internal import Synchronization

/// An HTTP request that awaits its response. The object is confined to the service's event loop.
final class PendingRequest {
    /// The header that marks a forwarded request, so that it is not forwarded again. The header grants no permissions.
    static let forwardedHeader = "X-Forward"

    /// A Boolean flag that the event loop sets and that the parser threads read.
    final class AtomicFlag: Sendable {
        let isSet = Atomic(false)
    }

    let request: RegistryRequest
    /// Set once the response has been sent. The threads that parse schemas then stop working on the request.
    let responded = AtomicFlag()
    let deadline: Instant
    var session: UserSession?
    /// The client's permissions as far as they are known, or nil if authentication is off.
    var permissions: TopicPermissions?
    /// The error to return if the request times out. Each processing stage replaces it with a more specific error.
    var timeoutError = RegistryError(
        .timeout,
        "The request timed out. Check that the brokers are reachable, and retry the request.")
    private let loop: any EventLoop
    private var respond: ((_ status: Int, _ body: SharedBytes) -> Void)?
    private var timer: TimerID?

    init(
        _ request: RegistryRequest, timeout: Duration, on loop: any EventLoop,
        respond: @escaping (_ status: Int, _ body: SharedBytes) -> Void
    ) {
        (self.request, deadline, self.loop, self.respond) = (
            request, loop.now + timeout, loop, respond
        )
        // This timer fires 10 ms after the deadline, so that a more specific timeout error can be returned first.
        timer = loop.scheduleTimer(at: deadline + .milliseconds(10)) { [self] in fail(timeoutError)
        }
    }

    var isDone: Bool { respond == nil }

    var isForwarded: Bool { request.http.header(Self.forwardedHeader) == "true" }

    /// Sends the HTTP response to the client. Later calls have no effect.
    func finish(status: Int, body: SharedBytes) {
        if let timer = timer.take() { loop.cancelTimer(timer) }
        responded.isSet.store(true, ordering: .relaxed)
        respond.take()?(status, body)
    }

    func succeed(_ success: RegistryDecision.Success) {
        finish(status: success.status, body: SharedBytes(utf8: success.body))
    }

    func fail(_ error: RegistryError) {
        finish(status: error.code.status, body: SharedBytes(utf8: error.body))
    }
}

/// The records that a request must write, and the revision of the store that they were computed from.
struct PendingWrite {
    let records: [EncodedRecord]
    let success: RegistryDecision.Success
    let revision: Int
}
