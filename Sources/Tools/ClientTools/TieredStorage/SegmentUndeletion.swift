internal import Bytes
internal import Model
internal import Platform
internal import Ports
internal import ProducerState
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Synchronization
internal import TieredBucket
internal import ToolKit

/// Recovers deleted remote segments by copying them to a new topic. Recovery is possible because the objects of a
/// deleted segment stay in the bucket for a grace period (docs/design/tiered-storage.md).
struct SegmentUndeletion {
    /// The content for an upload that copies an object within the bucket. The content is downloaded piece by piece from
    /// the original object while the upload runs.
    private final class DownloadedContent: ObjectContent {
        private static let pieceBytes: Int64 = 8 << 20

        private let store: any ObjectStorage
        private let key: String
        private let remaining: Mutex<Range<Int64>>

        init(_ key: String, size: Int64, in store: any ObjectStorage) {
            (self.key, self.store) = (key, store)
            remaining = Mutex(0..<size)
        }

        func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
            let range = remaining.withLock { remaining in
                let end = min(remaining.lowerBound + Self.pieceBytes, remaining.upperBound)
                defer { remaining = end..<remaining.upperBound }
                return remaining.lowerBound..<end
            }
            guard !range.isEmpty else { return nil }
            // The upload's thread blocks here until the download has completed. This cannot deadlock, because downloads
            // and uploads have separate thread pools.
            let outcome = ConditionMonitor<Result<SharedBytes, ObjectStorageError>?>(nil)
            store.read(key, range: range) { result in outcome.changeAndWakeAll { $0 = result } }
            let result: Result<SharedBytes, ObjectStorageError> = outcome.wait { $0 }
            let bytes = try result.get()
            guard bytes.count == range.count else {
                throw ObjectStorageError(.unreadableContent, "The object \(key) is truncated.")
            }
            return bytes
        }
    }

    /// The maximum number of candidates that `segmentsWithMarkers` examines to find the segment that follows a given
    /// remote segment. There can be several candidates, because different leaders can upload segments with overlapping
    /// offsets.
    private static let overlappingSegmentsMax = 8

    let bucket: Bucket
    let entropy: any RandomSource

    /// Finds the later segments that must be restored together with the deleted segment `last`. Transactions can still
    /// be open at the end of `last`, and their commit or abort markers are then in later segments.
    ///
    /// - Parameter listed: The partition's segments that are not deleted, in ascending order.
    /// - Returns: The segments after `last`, up to and including the segment with the last of these markers. Nil if the
    ///   bucket lacks a needed segment.
    func segmentsWithMarkers(after last: StoredTopic.Segment, among listed: [ListedSegment])
        async throws(ToolFailure) -> [StoredTopic.Segment]?
    {
        var (added, current): ([StoredTopic.Segment], StoredTopic.Segment) = ([], last)
        while let open = try await firstUnstableOffset(atEndOf: current),
            open <= last.metadata.endOffset
        {
            let end = current.metadata.offsets.upperBound
            let candidates = Array(
                listed.filter { $0.name.startOffset <= end }.suffix(Self.overlappingSegmentsMax))
            let following = try await bucket.readTopics(of: candidates).flatMap(\.segments)
                .filter { $0.metadata.offsets.contains(end) }
            guard let next = StoredTopic.newest(among: following) else { return nil }
            added.append(next)
            current = next
        }
        return added
    }

    private func firstUnstableOffset(atEndOf segment: StoredTopic.Segment) async throws(ToolFailure)
        -> Offset?
    {
        do {
            let manifest = try await bucket.perform {
                $0.readManifest(of: RemoteSegment(name: segment.listed.name), completion: $1)
            }
            let snapshot = try await bucket.perform {
                $0.readIndex(.producerSnapshot, of: manifest, completion: $1)
            }
            return try ProducerStateTable(
                snapshot: snapshot, at: segment.metadata.offsets.upperBound, expiration: .hours(1),
                now: Timestamp(0)
            ).firstUnstableOffset
        } catch {
            throw .failed(
                "Nothing was changed, because the transactions of a segment cannot be read: \(error)"
            )
        }
    }

    /// Copies the objects of a segment. The manifest is copied last, as in an upload.
    func copy(_ segment: ListedSegment, toTopic topic: Identifier, id: TopicID)
        async throws(ToolFailure)
    {
        let source = segment.name
        let target = RemoteSegmentName(
            topic: topic.text, topicID: id.uuid, partition: source.partition,
            startOffset: source.startOffset, segmentID: UUID.random { entropy.next() })
        for kind in RemoteObjectKind.allCases {
            do {
                try await bucket.perform { manager, completion in
                    let content = DownloadedContent(
                        manager.keys.key(kind, of: source), size: segment.sizes[kind] ?? 0,
                        in: manager.store)
                    manager.writeVerified(
                        content, to: manager.keys.key(kind, of: target), completion: completion)
                }
            } catch {
                let prefix = bucket.manager.keys.topicPrefix(topic: topic.text, topicID: id.uuid)
                throw .failed(
                    "A segment could not be copied: \(error.description) If its grace period is about to end, raise "
                        + "remote.log.delete.delay.ms. Delete the objects below \(prefix), and run the command again."
                )
            }
        }
    }
}
