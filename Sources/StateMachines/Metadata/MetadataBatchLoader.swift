public import InternalRecords

/// A replayer that applies the metadata log batch by batch and tracks the image to publish, like Kafka's
/// class of the same name.
///
/// Records in a metadata transaction (KIP-868) are applied immediately but published only when the transaction ends. An
/// abort restores the image from before the transaction, which is cheap because images share structure.
public struct MetadataBatchLoader: Sendable {
    private struct OpenTransaction: Sendable {
        /// The metadata image from before the open metadata transaction began.
        let before: MetadataImage
        /// The transaction's changes so far. The list is bounded because the log ends or aborts every transaction.
        var changes: [MetadataChange] = []
    }

    /// The image with all replayed records, including those of an open transaction.
    public private(set) var latest: MetadataImage
    private var delta: MetadataDelta
    private var open: OpenTransaction?

    public init(from image: MetadataImage = MetadataImage()) {
        latest = image
        delta = MetadataDelta(from: image)
    }

    /// The image to publish, which excludes any open transaction.
    public var published: MetadataImage { open?.before ?? latest }

    /// Whether a metadata transaction is open. No snapshot may be taken while one is.
    public var isInTransaction: Bool { open != nil }

    /// Replays one batch that ends at `position`. After an error, the replayer must not be used again.
    public mutating func replay(
        _ records: [MetadataRecord], endingAt position: MetadataPosition
    ) throws(MetadataReplayError) {
        for record in records { try replay(record) }
        latest.advance(to: position)
    }

    private mutating func replay(_ record: MetadataRecord) throws(MetadataReplayError) {
        switch record {
        case .beginTransaction:
            guard open == nil else { throw .misplacedTransaction }
            open = OpenTransaction(before: latest)
        case .endTransaction:
            guard let ended = open else { throw .misplacedTransaction }
            for change in ended.changes { delta.add(change) }
            open = nil
        case .abortTransaction:
            guard let aborted = open else { throw .misplacedTransaction }
            latest = aborted.before
            open = nil
        default:
            let change = try latest.apply(record)
            if open == nil { delta.add(change) } else { open?.changes.append(change) }
        }
    }

    /// Returns the image to publish and its changes since the previous call.
    public mutating func takeUpdate() -> (image: MetadataImage, delta: MetadataDelta) {
        defer { delta = MetadataDelta(from: published) }
        return (published, delta)
    }
}
