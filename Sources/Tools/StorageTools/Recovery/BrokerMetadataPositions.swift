internal import Model

/// The offset and epoch up to which each running broker has applied the metadata log. A quorum recovery rebuilds the
/// quorum from one surviving metadata log. This type determines whether any broker has newer metadata than that log. It
/// performs no I/O.
struct BrokerMetadataPositions {
    private var ends: [BrokerID: OffsetAndEpoch] = [:]
    /// The reason why the latest query of each broker failed. A failure is ignored if the broker has also reported its
    /// metadata offset.
    private var failures: [BrokerID: String] = [:]

    /// All brokers that were queried for their metadata offset, including the brokers whose query has failed.
    var brokers: Set<BrokerID> { Set(ends.keys).union(failures.keys) }

    /// The brokers that did not report their metadata offset, with the cause, sorted by broker ID.
    var unchecked: [(broker: BrokerID, cause: String)] {
        failures.filter { ends[$0.key] == nil }.sorted { $0.key < $1.key }
            .map { (broker: $0.key, cause: $0.value) }
    }

    mutating func record(_ end: OffsetAndEpoch, of broker: BrokerID) { ends[broker] = end }

    mutating func recordFailure(of broker: BrokerID, cause: String) { failures[broker] = cause }

    /// Returns the brokers whose metadata has a higher offset or a higher epoch than `end`. The broker with the highest
    /// offset comes first.
    ///
    /// A higher epoch counts even with a lower offset. For example, `end` is offset 100 in epoch 5, and a broker is at
    /// offset 90 in epoch 6. Brokers apply only committed records, so the records of epoch 6 on this broker are
    /// committed. The log that ends at `end` lacks these records.
    ///
    /// - Parameter end: The end of the metadata log from which the quorum is being recovered.
    func newer(than end: OffsetAndEpoch) -> [(broker: BrokerID, end: OffsetAndEpoch)] {
        ends.filter { $0.value.epoch > end.epoch || $0.value.offset > end.offset }
            .sorted { ($0.value.offset, $1.key) > ($1.value.offset, $0.key) }
            .map { (broker: $0.key, end: $0.value) }
    }

    /// Returns one description per broker, which states whether the broker's metadata is newer than `end`. `end` is the
    /// end of the metadata log from which the quorum is recovered.
    func comparison(with end: OffsetAndEpoch) -> [String] {
        let newerBrokers = Set(newer(than: end).map(\.broker))
        return brokers.sorted().map { broker in
            guard let position = ends[broker] else { return "\(broker.rawValue) (not checked)" }
            let verdict = newerBrokers.contains(broker) ? "newer" : "not newer"
            return "\(broker.rawValue) (\(verdict): epoch \(position.epoch.rawValue), offset "
                + "\(position.offset.rawValue))"
        }
    }
}
