package import ClientRuntime

/// A producer's configuration, which determines its delivery guarantee.
public enum ProducerKind: String, CaseIterable, Sendable {
    /// An idempotent producer with `acks=all`. Acknowledged records are stored exactly once and in order.
    case idempotent
    /// A non-idempotent producer with `acks=all`. Acknowledged records are stored at least once.
    case atLeastOnce
    /// A producer with `acks=1`. An acknowledgement means only that the leader has the record.
    case acksOne
    /// A producer with `acks=0`. It only knows that the record was sent.
    case acksZero

    /// True if acknowledged records must never be lost.
    public var guaranteesDurability: Bool { self == .idempotent || self == .atLeastOnce }
    /// True if records are stored exactly once and in the order in which they were sent.
    public var isExactlyOnceInOrder: Bool { self == .idempotent }

    package var configuration: ProducerConfiguration {
        var configuration = ProducerConfiguration()
        configuration.linger = .milliseconds(1)
        configuration.deliveryTimeout = .seconds(60)
        configuration.isIdempotent = self == .idempotent
        switch self {
        case .idempotent, .atLeastOnce: configuration.acks = .all
        case .acksOne: configuration.acks = .leader
        case .acksZero: configuration.acks = .none
        }
        return configuration
    }
}
