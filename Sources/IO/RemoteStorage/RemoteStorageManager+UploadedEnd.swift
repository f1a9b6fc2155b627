internal import Bytes
public import Model
internal import Ports

/// The methods that find the end offset of a partition's remote segments by listing the bucket, without the remote log
/// metadata (docs/design/tiered-storage.md).
extension RemoteStorageManager {
    /// The listed segments that may have the highest end offset. An object key contains only the start offset, so the
    /// end offset of each candidate must be read from its manifest.
    ///
    /// The segment with the highest start offset is a candidate. Segments can overlap after a leader change, so a
    /// segment with a lower start offset may have a higher end offset. Such a segment must be a recent upload, because
    /// a leader only uploads segments that extend the remote log. The most recent uploads are therefore candidates too.
    private struct Candidates: Sendable {
        private static let recentUploadsMax = 4

        private var highest: RemoteSegmentName?
        private var recent: [(time: Timestamp, name: RemoteSegmentName)] = []

        var names: [RemoteSegmentName] {
            guard let highest else { return [] }
            return [highest] + recent.map { $0.name }.filter { $0 != highest }
        }

        /// Adds a segment. The segments must be added in ascending order of their start offsets.
        mutating func add(_ name: RemoteSegmentName, uploadedAt time: Timestamp) {
            highest = name
            let index = recent.firstIndexAfter { $0.time > time }
            recent.insert((time: time, name: name), at: index)
            if recent.count > Self.recentUploadsMax { recent.removeFirst() }
        }
    }

    /// Finds the offset after the last record that the object store has for a partition. The result is nil if the
    /// partition has no remote segment with a manifest.
    ///
    /// This method lists the objects of the segments that start at or above `start`, and then reads at most five
    /// manifests. The search includes segments that no longer belong to the log because of an unclean leader election.
    public func findUploadedEnd(
        topic: String, topicID: UUID, partition: Int32, from start: Offset = .zero,
        completion: @escaping Completion<Offset?>
    ) {
        let prefix = keys.partitionPrefix(topic: topic, topicID: topicID, partition: partition)
        listSegments(
            prefix: prefix, after: start > .zero ? prefix + RemoteObjectKeys.padded(start) : nil,
            earlier: Candidates(), completion: completion)
    }

    private func listSegments(
        prefix: String, after key: String?, earlier: Candidates,
        completion: @escaping Completion<Offset?>
    ) {
        store.list(prefix: prefix, after: key) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(.store(error)))
            case .success(let page):
                var candidates = earlier
                for object in page.objects {
                    guard let parsed = keys.parse(object.key), parsed.kind == .manifest else {
                        continue
                    }
                    candidates.add(parsed.name, uploadedAt: object.modificationTime)
                }
                if page.isTruncated {
                    guard let last = page.objects.last, last.key.compareBytes(to: key ?? "") > 0
                    else {
                        let cause = "The listing of \(store.url)/\(prefix) repeats a page."
                        return completion(.failure(.store(ObjectStorageError(.rejected, cause))))
                    }
                    listSegments(
                        prefix: prefix, after: last.key, earlier: candidates, completion: completion
                    )
                } else {
                    readHighestEnd(of: candidates.names[...], atLeast: nil, completion: completion)
                }
            }
        }
    }

    private func readHighestEnd(
        of names: ArraySlice<RemoteSegmentName>, atLeast known: Offset?,
        completion: @escaping Completion<Offset?>
    ) {
        guard let name = names.first else { return completion(.success(known)) }
        readManifest(of: RemoteSegment(name: name)) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let manifest):
                guard let last = manifest.document.summary?.endOffset, last >= name.startOffset,
                    last.rawValue < Int64.max
                else {
                    let key = keys.key(.manifest, of: name)
                    return completion(
                        .failure(.corrupt(key: key, reason: "it has no valid end offset")))
                }
                readHighestEnd(
                    of: names.dropFirst(), atLeast: max(known ?? last.next, last.next),
                    completion: completion)
            }
        }
    }
}
