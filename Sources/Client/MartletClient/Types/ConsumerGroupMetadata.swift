internal import ClientRuntime

/// The identity of a consumer in its group. A transaction that commits offsets includes it, so that the broker can
/// reject the offsets of a consumer that has lost its partitions (KIP-447).
public struct ConsumerGroupMetadata: Hashable, Sendable {
    let base: ClientModel.ConsumerGroupMetadata
}
