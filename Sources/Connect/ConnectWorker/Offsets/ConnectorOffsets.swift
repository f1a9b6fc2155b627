internal import ConnectAPI
internal import Telemetry

/// The source offsets of one connector. It corresponds to Kafka's `ConnectorOffsetBackingStore`.
///
/// A connector may have its own offsets topic (KIP-618). Its offsets then take precedence over those in the worker's
/// topic, to which they are copied.
final class ConnectorOffsets {
    private let connector: String
    private let shared: OffsetStore
    private let own: OffsetStore?
    private let log: Log

    init(_ connector: String, shared: OffsetStore, own: OffsetStore?, log: Log) {
        (self.connector, self.shared, self.own, self.log) = (connector, shared, own, log)
    }

    deinit { own?.close() }

    /// The store whose offsets count.
    var primary: OffsetStore { own ?? shared }

    func read(_ interruption: Interruption?) throws(ConnectError) -> [SourcePartition: SourceOffset]
    {
        try shared.offsets(of: connector, interruption).merging(
            own?.offsets(of: connector, interruption) ?? [:]
        ) { $1 }
    }

    func write(_ offsets: [SourcePartition: SourceOffset?], within timeout: Duration)
        throws(ConnectError)
    {
        // A reset must reach the worker's topic first. Otherwise the copy there would take effect again.
        let resets = offsets.filter { $0.value == nil }
        if own != nil, !resets.isEmpty { try shared.write(resets, of: connector, within: timeout) }
        try primary.write(offsets, of: connector, within: timeout)
        copyToSharedStore(offsets, within: timeout)
    }

    /// Copies offsets that the connector's own topic has. A failure is only logged, because the copy is not needed.
    func copyToSharedStore(_ offsets: [SourcePartition: SourceOffset?], within timeout: Duration) {
        guard own != nil else { return }
        do { try shared.write(offsets, of: connector, within: timeout) } catch {
            log.write(.warn, "offsetCopyFailed", peer: connector, ["cause": error])
        }
    }
}
