internal import Bytes
internal import LogStorage
public import Model
public import Records
public import RemoteLogMetadata

/// A segment's metadata together with the location of its objects.
public struct LocatedSegment: Sendable {
    public let metadata: RemoteSegmentMetadata
    public let objects: RemoteSegment

    public init(_ metadata: RemoteSegmentMetadata, at objects: RemoteSegment) {
        (self.metadata, self.objects) = (metadata, objects)
    }
}

/// A conflict between two remote segments that have different records at the same offset and leader epoch. Such a
/// conflict arises if two clusters have each appended their own records to a copy of the same log
/// (docs/design/tiered-storage.md).
public struct SegmentConflict: Sendable, CustomStringConvertible {
    /// The IDs of the segments that must not be added to the remote log metadata because of this conflict. A conflict
    /// involves two segments. If one segment is already in the metadata, the list contains only the other segment. If
    /// neither is in the metadata, the list contains both, because it is unknown which segment belongs to this
    /// cluster's log.
    public let rejected: [UUID]
    public let offset: Offset
    /// A sentence that describes the conflict and names the objects of both segments.
    public let description: String
}

/// The methods that compare the records of remote segments whose offsets overlap (docs/design/tiered-storage.md).
///
/// Once two logs have diverged, they also differ at all later offsets. These methods therefore compare only the batch
/// at the last offset that two segments share.
extension RemoteStorageManager {
    private struct Overlap: Sendable {
        let unindexed: LocatedSegment
        let other: LocatedSegment
        let isOtherIndexed: Bool
        let offset: Offset
    }

    /// Finds the remote segments in `unindexed` that conflict with another segment in either list. Two segments
    /// conflict if they have different records at the same offset and leader epoch. The method reads from the object
    /// store only if the offsets of two segments overlap. All segments must belong to the same partition.
    ///
    /// - Parameter unindexed: The segments that are not in the remote log metadata yet.
    /// - Parameter indexed: The segments that are already in the remote log metadata.
    public func findConflicts(
        of unindexed: [LocatedSegment], with indexed: [LocatedSegment],
        completion: @escaping Completion<[SegmentConflict]>
    ) {
        let all = (unindexed.map { ($0, false) } + indexed.map { ($0, true) })
            .sorted { $0.0.metadata.startOffset < $1.0.metadata.startOffset }
        var overlaps: [Overlap] = []
        for (position, (first, isFirstIndexed)) in all.enumerated() {
            let later = all[(position + 1)...].prefix {
                $0.0.metadata.startOffset <= first.metadata.endOffset
            }
            for (second, isSecondIndexed) in later where !(isFirstIndexed && isSecondIndexed) {
                guard let offset = first.metadata.lastOffset(sharedWith: second.metadata) else {
                    continue
                }
                overlaps.append(
                    Overlap(
                        unindexed: isFirstIndexed ? second : first,
                        other: isFirstIndexed ? first : second,
                        isOtherIndexed: isFirstIndexed || isSecondIndexed, offset: offset))
            }
        }
        // Sort the pairs of overlapping segments, so that the pairs with a trusted segment are compared first. A
        // segment is trusted if it is already in the remote log metadata (`isOtherIndexed`).
        //
        // A segment that conflicts with a trusted segment must come from another cluster. `compare` excludes such a
        // foreign segment from all later comparisons. In a different order, the foreign segment could first be compared
        // with a valid segment that is not trusted yet. Both segments would then be rejected.
        let ordered = overlaps.filter(\.isOtherIndexed) + overlaps.filter { !$0.isOtherIndexed }
        compare(ordered[...], foreign: [], after: [], completion: completion)
    }

    /// Compares the records of each pair of segments in `overlaps`, one pair at a time, and passes all conflicts to
    /// `completion`.
    ///
    /// - Parameter foreign: The IDs of the segments that are already known to come from another cluster. This method
    ///   skips each pair that contains such a segment.
    private func compare(
        _ overlaps: ArraySlice<Overlap>, foreign: Set<UUID>, after earlier: [SegmentConflict],
        completion: @escaping Completion<[SegmentConflict]>
    ) {
        let remaining = overlaps.drop {
            foreign.contains($0.unindexed.metadata.id) || foreign.contains($0.other.metadata.id)
        }
        guard let overlap = remaining.first else { return completion(.success(earlier)) }
        let next: Completion<Bool?> = { [self] result in
            var (foreign, conflicts) = (foreign, earlier)
            switch result {
            case .failure(let error): return completion(.failure(error))
            case .success(let isSame):
                guard isSame == false else { break }
                conflicts.append(conflict(in: overlap))
                if overlap.isOtherIndexed { foreign.insert(overlap.unindexed.metadata.id) }
            }
            compare(
                remaining.dropFirst(), foreign: foreign, after: conflicts, completion: completion)
        }
        compare(
            overlap.unindexed.objects, with: overlap.other.objects, at: overlap.offset,
            completion: next)
    }

    private func conflict(in overlap: Overlap) -> SegmentConflict {
        let (first, second) = (overlap.unindexed, overlap.other)
        return SegmentConflict(
            rejected: [first.metadata.id] + (overlap.isOtherIndexed ? [] : [second.metadata.id]),
            offset: overlap.offset,
            description:
                "The objects \(keys.key(.log, of: first.objects.name)) and "
                + "\(keys.key(.log, of: second.objects.name)) have different records at offset "
                + "\(overlap.offset.rawValue), so two clusters have uploaded segments of this partition."
        )
    }

    /// Compares the batches that two segments have at `offset`. The result is true if the batches are equal, and nil if
    /// they cannot be compared.
    public func compare(
        _ segment: RemoteSegment, with other: RemoteSegment, at offset: Offset,
        completion: @escaping Completion<Bool?>
    ) {
        readIntactHeader(at: offset, of: other) { [self] result in
            guard case .success(let header?) = result else {
                return completion(result.map { _ in nil })
            }
            compare(segment, with: header, at: offset, completion: completion)
        }
    }

    /// Compares the batch that `segment` has at `offset` with another batch. The result is true if the batches are
    /// equal, and nil if they cannot be compared.
    public func compare(
        _ segment: RemoteSegment, with batch: RecordBatchHeader, at offset: Offset,
        completion: @escaping Completion<Bool?>
    ) {
        readIntactHeader(at: offset, of: segment) { result in
            completion(result.map { $0?.hasSameRecords(as: batch) })
        }
    }

    /// Reads the batch at `offset`, verifies its CRC, and returns its header.
    ///
    /// Returns nil if the segment is damaged or its encryption key is missing. This method does not need to report
    /// these two problems as errors, because any ordinary read of the segment will report them.
    private func readIntactHeader(
        at offset: Offset, of segment: RemoteSegment,
        completion: @escaping Completion<RecordBatchHeader?>
    ) {
        let fail: @Sendable (RemoteStorageError) -> Void = { error in
            if case .encryption = error { return completion(.success(nil)) }
            completion(error.isDamage ? .success(nil) : .failure(error))
        }
        findBatch(at: offset, of: segment) { [self] result in
            let found: FoundBatch
            do throws(RemoteStorageError) { found = try result.get() } catch { return fail(error) }
            let start = found.position + RecordBatchHeader.FieldOffset.attributes
            readRange(start..<found.position + found.header.sizeInBytes, of: found.manifest) {
                switch $0 {
                case .failure(let error): fail(error)
                case .success(let pieces):
                    let checksum = pieces.reduce(0) { $1.crc32c(0..<$1.count, from: $0) }
                    completion(.success(checksum == found.header.crc ? found.header : nil))
                }
            }
        }
    }
}
