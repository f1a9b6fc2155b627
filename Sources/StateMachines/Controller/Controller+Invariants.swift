public import InternalRecords
public import Metadata
internal import Model

/// Records that have passed the invariant checks, with the metadata image that results from them.
public struct ValidatedMetadataRecords: Sendable {
    public let records: [MetadataRecord]
    let changes: [MetadataChange]
    /// The metadata image that results from applying `records`.
    public let image: MetadataImage
}

/// Invariant checks on everything that the active controller writes. A violation can lose data, so the checks also run
/// in release builds.
extension Controller {
    /// Checks metadata records against the invariants before they are appended. A violation is a bug, but this method
    /// throws instead of trapping. After a crash, the next controller would receive the same request, or replay the
    /// same records, and crash too.
    public func check(_ records: [MetadataRecord]) throws(ControllerError)
        -> ValidatedMetadataRecords
    {
        var next = image
        var changes: [MetadataChange] = []
        for record in records {
            do throws(MetadataReplayError) {
                changes.append(try next.apply(record))
            } catch {
                throw invariantViolation("cannot be replayed: \(error)")
            }
            guard case .partition(let key)? = changes.last else { continue }
            if let violation = next.partition(key)?.violation {
                throw invariantViolation("violate an invariant of partition \(key): \(violation)")
            }
        }
        if let key = partitionWithFencedISRMember(after: records, in: next) {
            throw invariantViolation("would leave the ISR of partition \(key) with a fenced broker")
        }
        return ValidatedMetadataRecords(records: records, changes: changes, image: next)
    }

    private func invariantViolation(_ reason: String) -> ControllerError {
        ControllerError(.unknownServerError, "The controller generated records that \(reason)")
    }

    /// Returns a partition whose new ISR contains a fenced broker. A fenced broker may only be the last ISR member of a
    /// leaderless partition.
    private func partitionWithFencedISRMember(
        after records: [MetadataRecord], in image: MetadataImage
    ) -> PartitionKey? {
        for record in records {
            guard case .partitionChange(let change) = record, change.isr != nil else { continue }
            let key = PartitionKey(TopicID(change.topicID), change.partitionID)
            guard let partition = image.partition(key), partition.isr.count > 1 else { continue }
            let isUp = partition.isr.allSatisfy { image.broker($0)?.isFenced == false }
            if !isUp { return key }
        }
        return nil
    }
}
