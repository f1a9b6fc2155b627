package import Model
internal import ObjectAccess
package import Ports
package import RemoteLogMetadata
package import RemoteStorage
package import ToolKit

/// The remote segments of one topic ID in a tiered storage bucket (docs/design/tiered-storage.md). The information
/// comes from the bucket's object listing and from each segment's manifest.
package struct StoredTopic {
    package struct Segment: Sendable {
        package let listed: ListedSegment
        package let metadata: RemoteSegmentMetadata

        package var partition: Int32 { listed.name.partition }
    }

    package let name: Identifier
    package let id: TopicID
    /// The topic's usable segments, in the order in which the bucket lists them. The segments that are marked as
    /// deleted are included.
    package var segments: [Segment] = []
    /// One message for each segment that has a manifest but is damaged.
    package var damage: [String] = []
    /// One message for each pair of segments that have different records at the same offset and leader epoch.
    package var conflicts: [String] = []
    /// The keys of the objects that belong to a segment without a manifest. An interrupted upload leaves such objects.
    var unfinishedKeys: [String] = []
    /// The segments that have objects in the bucket but no manifest.
    var unfinished: [RemoteSegmentName] = []
    /// One message for each damaged segment that is marked as deleted. The list covers only segments whose manifest is
    /// still in the bucket.
    package var damageOfDeletedSegments: [String] = []

    /// True if the bucket appears to have lost segment manifests, for example because the bucket was copied
    /// incompletely.
    ///
    /// An interrupted upload also leaves a segment without a manifest. A missing manifest therefore does not count as
    /// lost in these cases:
    /// - Another, intact segment already covers the start offset of the affected segment.
    /// - The affected segment is the only segment after the partition's last intact segment.
    package var lacksManifests: Bool {
        let intact = Dictionary(grouping: segments, by: \.partition)
        return Dictionary(grouping: unfinished, by: \.partition).contains { partition, names in
            let covered = (intact[partition] ?? []).map(\.metadata.offsets)
            let end = covered.map(\.upperBound).max() ?? .zero
            let starts = Set(names.map(\.startOffset)).filter { start in
                !covered.contains { $0.contains(start) }
            }
            return starts.count > 1 || starts.contains { $0 < end }
        }
    }

    /// The partition count that the bucket's objects imply: the highest partition number that has any object, plus one.
    package var partitionCount: Int32 {
        let highest = (segments.map(\.partition) + unfinished.map(\.partition)).max() ?? 0
        return Int32(clamping: Int(highest) + 1)
    }

    /// The name and the ID of the topic, for messages.
    package var label: String { "\(name) (\(id))" }

    /// Returns the segments of each partition in ascending order of start offset, with the lowest partition first.
    package func partitions(where isIncluded: (Segment) -> Bool) -> [(
        number: Int32, segments: [Segment]
    )] {
        Dictionary(grouping: segments.filter(isIncluded), by: \.partition)
            .map { (number: $0.key, segments: $0.value) }.sorted { $0.number < $1.number }
    }

    /// Groups the segments of one partition into runs with contiguous offsets. A new run starts after each offset gap.
    package static func runs(of segments: [Segment]) -> [(
        offsets: Range<Offset>, segments: [Segment]
    )] {
        var runs: [(offsets: Range<Offset>, segments: [Segment])] = []
        for segment in segments {
            let offsets = segment.metadata.offsets
            guard let last = runs.last?.offsets, offsets.lowerBound <= last.upperBound else {
                runs.append((offsets, [segment]))
                continue
            }
            runs[runs.count - 1].offsets =
                last.lowerBound..<max(last.upperBound, offsets.upperBound)
            runs[runs.count - 1].segments.append(segment)
        }
        return runs
    }

    /// Returns the partition's newest remote segment, after which new records are appended. This is the last segment of
    /// the highest leader epoch.
    ///
    /// The end offset alone does not identify the newest segment. After an unclean election, a segment of an older
    /// epoch can hold discarded records with higher offsets.
    package static func newest(among segments: [Segment]) -> Segment? {
        segments.max {
            ($0.metadata.lastEpoch, $0.metadata.endOffset) < (
                $1.metadata.lastEpoch, $1.metadata.endOffset
            )
        }
    }

    fileprivate mutating func add(_ error: RemoteStorageError, of segment: ListedSegment) {
        if segment.isDeleted {
            damageOfDeletedSegments.append(error.description)
        } else {
            damage.append(error.description)
        }
    }

    /// The lines of output that report the topic's problems in the bucket: damaged segments, conflicting segments, and
    /// segment data that lacks its manifest.
    package var findings: [String] {
        (damage + conflicts).map { "\(label): \($0)" }
            + unfinishedKeys.map {
                "\(label): The object \($0) is ignored, because it has no manifest."
            }
    }
}

extension Bucket {
    private static let objectsMax = 10_000_000
    /// The number of manifests that are read concurrently.
    private static let concurrentReads = 10

    /// Lists all objects whose keys start with `prefix`. The default is the configured key prefix.
    package func listObjects(prefix: String? = nil) async throws(ToolFailure) -> [ObjectSummary] {
        do {
            return try await request {
                $0.listAll(
                    prefix: prefix ?? manager.keys.prefix, countLimit: Self.objectsMax,
                    completion: $1)
            }
        } catch {
            throw .failed("The bucket cannot be read: \(error.description)")
        }
    }

    /// Reads the manifest of each remote segment in `listed`, and groups the segments by topic. Returns the topics
    /// sorted by name and ID.
    package func readTopics(of listed: [ListedSegment]) async throws(ToolFailure) -> [StoredTopic] {
        var topics: [String: StoredTopic] = [:]
        for start in stride(from: 0, to: listed.count, by: Self.concurrentReads) {
            let batch = Array(listed[start...].prefix(Self.concurrentReads))
            let outcomes = await readMetadata(of: batch.filter(\.hasManifest))
            for segment in batch {
                let name = segment.name
                let key = "\(name.topic) \(name.topicID)"
                var topic =
                    topics.removeValue(forKey: key)
                    ?? StoredTopic(name: Identifier(name.topic), id: TopicID(name.topicID))
                switch outcomes[name] {
                case .success(let described)?:
                    topic.segments.append(.init(listed: segment, metadata: described.metadata))
                    if let damage = described.damage { topic.add(damage, of: segment) }
                case .failure(let error)? where !error.isDamage:
                    throw .failed("The bucket cannot be read: \(error.description)")
                // The segment is marked as deleted and has no manifest. This is not an error, because a deletion
                // removes the manifest before the segment's other objects.
                case nil where segment.isDeleted: break
                case .failure(let error)?: topic.add(error, of: segment)
                case nil:
                    topic.unfinished.append(name)
                    topic.unfinishedKeys += RemoteObjectKind.allCases
                        .filter { segment.sizes[$0] != nil }.map { manager.keys.key($0, of: name) }
                }
                topics[key] = topic
            }
        }
        return topics.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Returns a copy of `topic` without its conflicting segments. The copy's `conflicts` property describes the
    /// conflicts (docs/design/tiered-storage.md).
    ///
    /// Two segments conflict if they have different records at the same offset and leader epoch. Each segment is
    /// compared with the partition's other segments in the bucket and in the remote log metadata.
    ///
    /// - Parameters:
    ///   - isCompared: Selects the segments of `topic` to check for conflicts.
    ///   - indexed: Returns the segments that the remote log metadata lists for a partition.
    package func removingConflicts(
        from topic: StoredTopic,
        among isCompared: (StoredTopic.Segment) -> Bool = { !$0.listed.isDeleted },
        indexed: (Int32) -> [LocatedSegment] = { _ in [] }
    ) async throws(ToolFailure) -> StoredTopic {
        var conflicts: [SegmentConflict] = []
        for (number, segments) in topic.partitions(where: isCompared) {
            let located = segments.map {
                LocatedSegment($0.metadata, at: RemoteSegment(name: $0.listed.name))
            }
            let known = indexed(number)
            do throws(RemoteStorageError) {
                conflicts += try await perform {
                    $0.findConflicts(of: located, with: known, completion: $1)
                }
            } catch {
                throw .failed("The bucket cannot be read: \(error.description)")
            }
        }
        let rejected = Set(conflicts.flatMap(\.rejected))
        var result = topic
        result.segments.removeAll { rejected.contains($0.metadata.id) }
        result.conflicts = conflicts.map(\.description)
        return result
    }

    private typealias Outcome = Result<DescribedSegment, RemoteStorageError>

    private func readMetadata(of segments: [ListedSegment]) async -> [RemoteSegmentName: Outcome] {
        await withTaskGroup(of: (RemoteSegmentName, Outcome).self) { group in
            for segment in segments {
                group.addTask {
                    let outcome = await readMetadata(of: segment)
                    return (segment.name, outcome)
                }
            }
            var outcomes: [RemoteSegmentName: Outcome] = [:]
            for await (name, outcome) in group { outcomes[name] = outcome }
            return outcomes
        }
    }

    private func readMetadata(of segment: ListedSegment) async -> Outcome {
        do {
            return .success(try await perform { $0.describe(segment, completion: $1) })
        } catch {
            return .failure(error)
        }
    }
}
