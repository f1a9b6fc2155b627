internal import Client

/// A producer's configuration, which determines its delivery guarantee.
public enum ProducerKind: String, CaseIterable, Sendable {
    /// An idempotent producer with `acks=all`. Acknowledged records are stored exactly once and in order.
    case exact
    /// A non-idempotent producer with `acks=all`. Acknowledged records are stored at least once.
    case repeating
    /// A producer with `acks=1`. An acknowledgement means only that the leader has the record.
    case quick
    /// A producer with `acks=0`. It only knows that the record was sent.
    case blind

    /// True if acknowledged records must never be lost.
    public var isKept: Bool { self == .exact || self == .repeating }
    /// True if records are stored exactly once and in the order in which they were sent.
    public var isOnceAndInOrder: Bool { self == .exact }

    var configuration: ProducerConfiguration {
        var configuration = ProducerConfiguration()
        configuration.linger = .milliseconds(1)
        configuration.deliveryTimeout = .seconds(60)
        configuration.isIdempotent = self == .exact
        switch self {
        case .exact, .repeating: configuration.acks = .all
        case .quick: configuration.acks = .leader
        case .blind: configuration.acks = .none
        }
        return configuration
    }
}
