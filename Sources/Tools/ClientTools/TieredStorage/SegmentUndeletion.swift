internal import Bytes
internal import Model
internal import Platform
internal import Ports
internal import RemoteStorage
internal import Synchronization
internal import TieredBucket
internal import ToolKit

/// The copying of deleted segments, which are still in their grace period, to the keys of a new topic (decision 0371).
struct SegmentUndeletion {
    /// The content of an upload that is downloaded from another key.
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
            // Reads and uploads have separate thread pools, so this wait cannot block the read.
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

    let bucket: Bucket
    let entropy: any RandomSource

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
