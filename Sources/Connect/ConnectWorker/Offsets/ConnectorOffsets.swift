internal import ConnectAPI
internal import Telemetry

/// The source offsets of one connector. This class corresponds to Kafka's `ConnectorOffsetBackingStore`.
///
/// A connector may have its own offsets topic (KIP-618). The offsets in that topic take precedence over the offsets in
/// the worker's shared topic, which receives a copy.
final class ConnectorOffsets {
    private let connector: String
    private let shared: OffsetStore
    private let own: OffsetStore?
    private let log: Log

    init(_ connector: String, shared: OffsetStore, own: OffsetStore?, log: Log) {
        (self.connector, self.shared, self.own, self.log) = (connector, shared, own, log)
    }

    deinit { own?.close() }

    /// The store that takes precedence: the connector's own offsets topic if any, and otherwise the shared store.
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
        // Write offset resets to the worker's shared topic first. If only the connector's own topic had the reset, the
        // old copy of the offset in the shared topic would take effect again.
        let resets = offsets.filter { $0.value == nil }
        if own != nil, !resets.isEmpty { try shared.write(resets, of: connector, within: timeout) }
        try primary.write(offsets, of: connector, within: timeout)
        copyToSharedStore(offsets, within: timeout)
    }

    /// Copies offsets from the connector's own topic to the worker's shared topic. A failure is only logged, because
    /// the connector's own topic is authoritative.
    func copyToSharedStore(_ offsets: [SourcePartition: SourceOffset?], within timeout: Duration) {
        guard own != nil else { return }
        do { try shared.write(offsets, of: connector, within: timeout) } catch {
            log.write(.warn, "offsetCopyFailed", peer: connector, ["cause": error])
        }
    }
}
