public import Configuration
internal import Model

/// The broker configuration that the transaction coordinator uses.
public struct TransactionSettings: Equatable, Sendable {
    public var timeoutMax = Duration.minutes(15)
    public var timeoutInterval = Duration.seconds(10)
    public var idExpiration = Duration.hours(168)
    public var expiryInterval = Duration.hours(1)
    /// The schema version of record values in `__transaction_state`. The values have tagged fields if
    /// `transaction.version` is 1 or higher.
    public var recordVersion: Int16 = 0
    /// True if `transaction.version` is 2 or higher (KIP-890).
    public var hasEpochBumps = false

    public init() {}

    /// Reads the broker's configuration. `level` is the finalized level of `transaction.version`.
    public init(_ settings: BrokerSettings, level: Int16) {
        timeoutMax = settings.duration("transaction.max.timeout.ms")
        timeoutInterval = settings.duration(
            "transaction.abort.timed.out.transaction.cleanup.interval.ms")
        idExpiration = settings.duration("transactional.id.expiration.ms")
        expiryInterval = settings.duration(
            "transaction.remove.expired.transaction.cleanup.interval.ms")
        recordVersion = min(level, 1)
        hasEpochBumps = level >= 2
    }
}
