internal import Bytes
internal import Model
public import Ports
public import RemoteLogMetadata

/// The objects of one segment in the listing of a bucket.
public struct ListedSegment: Hashable, Sendable {
    public let name: RemoteSegmentName
    /// The size in bytes of each of the segment's objects in the bucket. An object that is missing from the bucket has
    /// no entry.
    public fileprivate(set) var sizes: [RemoteObjectKind: Int64] = [:]
    /// True if the bucket has an object that marks the segment as deleted.
    public fileprivate(set) var isDeleted = false
    /// The start offsets of all segments of the same partition in the bucket.
    fileprivate(set) var partitionStartOffsets: Set<Offset> = []

    /// True if the segment has a manifest. Otherwise its upload or its deletion has not finished.
    public var hasManifest: Bool { sizes[.manifest] != nil }
}

/// The listing of a bucket, grouped by segment (docs/design/tiered-storage.md).
public struct BucketInventory: Sendable {
    /// The segments in the order of the listing, which sorts the segments of a partition by start offset.
    public private(set) var segments: [ListedSegment] = []
    /// The object keys that do not belong to a segment. The list omits the key of the owner object, which names the
    /// cluster that may write to the bucket's prefix.
    public private(set) var foreignKeys: [String] = []

    /// Groups the objects of a bucket by segment.
    ///
    /// - Parameter objects: The bucket's objects, sorted by key.
    public init(_ objects: [ObjectSummary], keys: RemoteObjectKeys) {
        for object in objects where object.key != keys.ownerKey {
            let parsed = keys.parse(object.key)
            guard let name = parsed?.name ?? keys.parseDeletionMark(object.key) else {
                foreignKeys.append(object.key)
                continue
            }
            if segments.last?.name != name { segments.append(ListedSegment(name: name)) }
            if let kind = parsed?.kind {
                segments[segments.count - 1].sizes[kind] = object.size
            } else {
                segments[segments.count - 1].isDeleted = true
            }
        }
        func partition(of segment: ListedSegment) -> PartitionKey {
            PartitionKey(TopicID(segment.name.topicID), segment.name.partition)
        }
        let starts = Dictionary(grouping: segments, by: partition).mapValues {
            Set($0.map(\.name.startOffset))
        }
        for index in segments.indices {
            segments[index].partitionStartOffsets = starts[partition(of: segments[index])] ?? []
        }
    }
}

extension RemoteStorageManager {
    /// The limit of a segment's end offset, so that the offsets of later records cannot overflow.
    static let offsetMax = Offset(1 << 62)

    /// Derives the metadata of a listed segment from its manifest. This method needs no encryption key, and reads no
    /// other object. It fails with `corrupt` if the manifest is invalid or contradicts the listing.
    public func readMetadata(
        of segment: ListedSegment, completion: @escaping Completion<RemoteSegmentMetadata>
    ) {
        let key = keys.key(.manifest, of: segment.name)
        store.read(key, range: 0..<Int64(ManifestDocument.sizeMax) + 1) { [self] result in
            completion(
                result.decoded { bytes throws(RemoteStorageError) in
                    let document = try decoding(key) { () throws(MalformedData) in
                        try ManifestDocument(decoding: bytes)
                    }
                    return try metadata(of: segment, in: document)
                })
        }
    }

    private func metadata(of segment: ListedSegment, in document: ManifestDocument)
        throws(RemoteStorageError) -> RemoteSegmentMetadata
    {
        let name = segment.name
        guard let summary = document.summary, document.startOffset == name.startOffset,
            summary.endOffset >= name.startOffset, summary.endOffset < Self.offsetMax,
            let size = Int32(exactly: document.chunks.segmentSize),
            let metadata = RemoteSegmentMetadata(
                id: name.segmentID, offsets: name.startOffset..<summary.endOffset.next,
                maxTimestamp: summary.maxTimestamp, size: size,
                leaderEpochs: summary.leaderEpochs.map { EpochStart($0.epoch, at: $0.startOffset) },
                hasTransactionIndex: document.indexes[.transaction]?.isEmpty == false)
        else {
            throw .corrupt(
                key: keys.key(.manifest, of: name),
                reason: "it lacks valid offsets and leader epochs for this segment")
        }
        for (kind, expected) in [
            (RemoteObjectKind.log, document.logSize), (.indexes, document.indexesSize),
        ] where segment.sizes[kind] != expected {
            let found = segment.sizes[kind].map { "it has \($0) bytes instead of \(expected)" }
            throw .corrupt(key: keys.key(kind, of: name), reason: found ?? "it is missing")
        }
        return metadata
    }
}

extension RemoteStorageError {
    /// True if this error shows that an object in the bucket is missing or corrupt. After any other error, the object
    /// may still be intact.
    public var isDamage: Bool {
        switch self {
        case .store(let error): error.kind == .noSuchKey
        case .corrupt: true
        case .encryption: false
        }
    }
}
