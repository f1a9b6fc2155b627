public import Model

/// The identity of one upload of a segment, which determines the keys of its objects.
public struct RemoteSegmentName: Hashable, Sendable {
    public let topic: String
    public let topicID: UUID
    public let partition: Int32
    public let startOffset: Offset
    /// The ID of the upload. Each attempt to upload a segment has a new ID.
    public let segmentID: UUID

    public init(
        topic: String, topicID: UUID, partition: Int32, startOffset: Offset, segmentID: UUID
    ) {
        self.topic = topic
        self.topicID = topicID
        self.partition = partition
        self.startOffset = startOffset
        self.segmentID = segmentID
    }

    /// The part of an object key between the prefix and the suffix. All objects of the segment share this part.
    var path: String {
        "\(topic)-\(topicID)/\(partition)/\(RemoteObjectKeys.padded(startOffset))-\(segmentID)"
    }
}

/// The objects of a remote segment, in the order of their upload. The raw value is the suffix of the key.
public enum RemoteObjectKind: String, CaseIterable, Sendable {
    case log, indexes
    case manifest = "rsm-manifest"
}

/// The keys of remote segments: `<prefix><topic>-<topic ID>/<partition>/<start offset>-<segment ID>.<suffix>`.
public struct RemoteObjectKeys: Sendable {
    static let offsetDigits = 20
    private static let idLength = 22
    private static let deletionMarkSuffix = "deleted"

    /// The prefix of every key. No slash is inserted between the prefix and the topic name.
    public let prefix: String

    public init(prefix: String) { self.prefix = prefix }

    /// Formats an offset for the key of an object in the bucket, by padding the offset with leading zeros. The offset
    /// must not be negative.
    static func padded(_ offset: Offset) -> String {
        let digits = String(offset.rawValue)
        return String(repeating: "0", count: offsetDigits - digits.count) + digits
    }

    /// The key of the owner object, which names the cluster that may write objects with this prefix.
    public var ownerKey: String { prefix + "martlet-cluster-id" }

    public func key(_ kind: RemoteObjectKind, of name: RemoteSegmentName) -> String {
        "\(prefix)\(name.path).\(kind.rawValue)"
    }

    /// Returns the key of a segment's deletion mark. The mark is an empty object. It shows that the segment has been
    /// deleted, and that the segment's objects are kept only until a grace period ends.
    public func deletionMarkKey(of name: RemoteSegmentName) -> String {
        "\(prefix)\(name.path).\(Self.deletionMarkSuffix)"
    }

    /// Extracts the segment name from the key of a deletion mark. A deletion mark is an empty object that marks a
    /// segment as deleted. Returns nil for any other key.
    public func parseDeletionMark(_ key: String) -> RemoteSegmentName? {
        guard key.hasSuffix("." + Self.deletionMarkSuffix) else { return nil }
        return parse(key.dropLast(Self.deletionMarkSuffix.count) + RemoteObjectKind.log.rawValue)?
            .name
    }

    /// Returns the key prefix of a topic's objects. It ends with a slash.
    public func topicPrefix(topic: String, topicID: UUID) -> String {
        "\(prefix)\(topic)-\(topicID)/"
    }

    /// Returns the key prefix of a partition's objects. It ends with a slash.
    public func partitionPrefix(topic: String, topicID: UUID, partition: Int32) -> String {
        "\(topicPrefix(topic: topic, topicID: topicID))\(partition)/"
    }

    /// Returns the segment that an object belongs to, or nil if `key(_:of:)` cannot have produced `key`.
    public func parse(_ key: String) -> (name: RemoteSegmentName, kind: RemoteObjectKind)? {
        let parts = key.utf8.dropFirst(prefix.utf8.count).split(separator: UInt8(ascii: "/"))
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count == 3 else { return nil }
        // A UUID can contain hyphens, so the fields are split at fixed lengths and not at hyphens.
        let topic = String(parts[0].dropLast(Self.idLength + 1))
        let afterOffset = parts[2].dropFirst(Self.offsetDigits + 1)
        guard !topic.isEmpty, let topicID = UUID(String(parts[0].suffix(Self.idLength))),
            let partition = Int32(parts[1]), partition >= 0,
            let offset = Int64(parts[2].prefix(Self.offsetDigits)), offset >= 0,
            let segmentID = UUID(String(afterOffset.prefix(Self.idLength))),
            let kind = RemoteObjectKind(rawValue: String(afterOffset.dropFirst(Self.idLength + 1)))
        else { return nil }
        let name = RemoteSegmentName(
            topic: topic, topicID: topicID, partition: partition, startOffset: Offset(offset),
            segmentID: segmentID)
        return self.key(kind, of: name).utf8.elementsEqual(key.utf8) ? (name, kind) : nil
    }
}
