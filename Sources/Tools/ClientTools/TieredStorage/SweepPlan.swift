internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage

/// The plan of `martlet sweep`, which classifies a bucket's objects to find the orphaned objects that can be deleted
/// (docs/design/tiered-storage.md).
///
/// The tool never deletes the objects of another cluster, because it ignores every segment that does not appear in this
/// cluster's remote log metadata.
///
/// The tool does not delete the objects of an upload in progress either. A broker adds a segment to the metadata before
/// it uploads the segment's objects, and the tool reads the metadata after it has listed the objects. The tool
/// therefore finds such a segment in the metadata, in a state other than deleted.
struct SweepPlan {
    /// The objects of one topic's segments that the metadata does not mark as deleted.
    struct TopicObjects {
        let name: Identifier
        let id: TopicID
        var objects: [ObjectSummary] = []
    }

    /// If a deleted topic has received no object for this long, the tool assumes that no broker still uploads its
    /// segments.
    static let quietPeriod = Duration.minutes(60)

    /// The objects of segments whose deletion has finished. Such an object is created by an upload request that reaches
    /// the store after the deletion.
    private(set) var objectsOfDeletedSegments: [ObjectSummary] = []
    /// The topics that have received no object during `quietPeriod`, sorted by name. Their objects are orphans if the
    /// topic no longer exists.
    private(set) var quietTopics: [TopicObjects] = []
    /// The number of objects that belong to no segment in the metadata.
    private(set) var unknownCount = 0

    /// - Parameter catalog: The metadata, which must have been read after `objects` were listed.
    init(
        _ objects: [ObjectSummary], keys: RemoteObjectKeys, catalog: RemoteLogCatalog,
        now: Timestamp
    ) {
        let known = Set(
            catalog.cache.partitions.flatMap { catalog.cache[$0]?.segments.map(\.id) ?? [] })
        var topics: [TopicID: TopicObjects] = [:]
        for object in objects {
            guard let name = keys.parse(object.key)?.name ?? keys.parseDeletionMark(object.key)
            else {
                unknownCount += 1
                continue
            }
            if known.contains(name.segmentID) {
                let id = TopicID(name.topicID)
                topics[id, default: TopicObjects(name: Identifier(name.topic), id: id)].objects
                    .append(object)
            } else if catalog.deletedSegments.contains(name.segmentID) {
                objectsOfDeletedSegments.append(object)
            } else {
                unknownCount += 1
            }
        }
        quietTopics = topics.values
            .filter { $0.objects.allSatisfy { now - $0.modificationTime > Self.quietPeriod } }
            .sorted { ($0.name, $0.id.description) < ($1.name, $1.id.description) }
    }
}
