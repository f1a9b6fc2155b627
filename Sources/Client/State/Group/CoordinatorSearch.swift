internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// Where the coordinator of a group is, and when any broker is to be asked for it: while it is not known, and while it
/// owes an answer for long, for it may hang, and another may have taken its place.
struct CoordinatorSearch: Sendable {
    enum Place: Hashable, Sendable {
        case unknown(notBefore: Instant)
        case asking(since: Instant)
        case known(BrokerID)
    }

    let groupID: Identifier
    private let retry: Backoff
    private let patience: Duration
    private(set) var place: Place = .unknown(notBefore: .zero)
    private var failures = 0
    /// Who was asked last.
    private var adviser: ServerAddress?
    /// Whose advice came to nothing: it may be cut off from the others, who know better.
    private var doubted: ServerAddress?
    /// No new question for the sake of an overdue answer before then.
    private var nextSuspicion = Instant.zero

    init(_ groupID: Identifier, client: ClientConfiguration) {
        self.groupID = groupID
        retry = Backoff(first: client.retryBackoff, most: client.retryBackoffMax)
        patience = client.patience
    }

    /// The question that is due now, and for whom.
    ///
    /// - Parameter overdue: when an answer of the known coordinator is taken for overdue; `distantFuture` if it
    ///   owes none, or if the question is out already.
    mutating func question(
        overdue: Instant, network: inout Network, now: Instant
    ) -> (request: OutgoingRequest, peer: Peer)? {
        switch place {
        case .unknown(let notBefore):
            guard now >= notBefore else { return nil }
        case .asking(let since):
            // Who was asked may hang too.
            guard now >= since + patience else { return nil }
        case .known:
            guard now >= max(overdue, nextSuspicion) else { return nil }
        }
        nextSuspicion = now + patience
        guard let peer = network.anyPeer(now: now, besides: doubted) else {
            if case .asking = place { place = .unknown(notBefore: now) }
            return nil
        }
        if case .known = place {} else { place = .asking(since: now) }
        adviser = network.address(of: peer)
        var request = FindCoordinatorRequest()
        request.coordinatorKeys = [groupID]
        return (OutgoingRequest(request, versions: 4...6), peer)
    }

    /// When `question` may have an answer without an event.
    func deadline(overdue: Instant, network: Network, now: Instant) -> Instant {
        switch place {
        case .unknown(let notBefore):
            if notBefore > now { return notBefore }
            return network.nextAttempt > now ? network.nextAttempt : .distantFuture
        case .asking(let since): return since + patience
        case .known: return max(overdue, nextSuspicion)
        }
    }

    /// Takes an answer over. Returns why no coordinator will have this group, if that is what it says.
    mutating func answered(
        version: Int16, body: SharedBytes, network: inout Network, now: Instant,
        random: inout PRNG
    ) -> ClientError? {
        let answer: FindCoordinatorResponse
        do {
            var reader = ByteReader(body)
            answer = try FindCoordinatorResponse(from: &reader, version: version)
        } catch {
            lost(now: now, random: &random)
            return nil
        }
        guard let found = answer.coordinators.first else {
            lost(now: now, random: &random)
            return nil
        }
        guard found.errorCode == .none, let port = UInt16(exactly: found.port), port > 0 else {
            // A coordinator that is known and silent may still come back.
            if case .known = place {} else { lost(now: now, random: &random) }
            guard found.errorCode != .none, found.errorCode.advice == .fail else { return nil }
            return .refused(found.errorCode, message: found.errorMessage)
        }
        let isSame = place == .known(BrokerID(found.nodeID))
        place = .known(BrokerID(found.nodeID))
        network.coordinatorID = BrokerID(found.nodeID)
        network.setCoordinator(
            ServerAddress(host: found.host, port: port), isSame: isSame, now: now)
        return nil
    }

    /// The question had no answer.
    mutating func failed(now: Instant, random: inout PRNG) {
        if case .asking = place { lost(now: now, random: &random) }
    }

    /// The coordinator is not where it was, or not any more.
    mutating func lost(now: Instant, random: inout PRNG) {
        if case .unknown(let notBefore) = place, notBefore > now { return }
        failures += 1
        doubted = adviser
        place = .unknown(notBefore: now + retry.pause(after: failures, using: &random))
    }

    /// The coordinator has answered something.
    mutating func served() { failures = 0 }
}
