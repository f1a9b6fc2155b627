internal import Bytes
public import Model
internal import Ports
internal import TextFormats

/// The reason why records were removed from a log and set aside. The raw value is part of the entry's directory name.
public enum SetAsideReason: String, Hashable, Sendable, CaseIterable {
    /// A user deleted the topic. This is the only reason that is not a sign of a fault.
    case deletedTopic = "deleted-topic"
    /// The replica truncated records that the leader does not have and that may have been committed.
    case truncation
    /// The replica restarted its log at another offset, and the leader may not have the removed records.
    case logReset = "log-reset"
    /// The cluster metadata does not contain the log's topic, or does not assign the log to this broker.
    case strayLog = "stray-log"
    /// The node's metadata log conflicted with the metadata log of the quorum's leader.
    case metadataConflict = "metadata-conflict"
    /// Recovery removed corrupt bytes from a segment.
    case corruption
    /// The log, or its end, was missing at startup.
    case missingFiles = "missing-files"
    /// The log directory's journal was missing or corrupt at startup, so the log may lack its newest records.
    case missingJournal = "missing-journal"
}

/// The description of one set-aside log or part of a log, as stored in the entry's `entry.properties` file.
public struct SetAsideEntry: Hashable, Sendable {
    static let fileName = "entry.properties"
    private static let maxFileBytes = 1 << 20
    private static let attributePrefix = "attribute."

    /// The name of the entry's directory: `<time in milliseconds>-<reason>-<16 hex digits>`.
    public let id: String
    public let reason: SetAsideReason
    /// The wall-clock time at which the records were set aside.
    public let time: Timestamp
    public var partition: TopicPartition
    /// The topic id, or nil if the log did not have a topic id.
    public var topicID: TopicID?
    /// The offsets that were set aside, or nil if they are unknown.
    public var offsets: Range<Offset>?
    /// The replica's high watermark at that time, or nil if it is unknown. Later records may be uncommitted.
    public var highWatermark: Offset?
    /// Additional values that the creator of the entry defines.
    public var attributes: [String: String] = [:]

    /// Creates the description of a new entry.
    ///
    /// - Parameter uniqueID: distinguishes the entry from other entries with the same time and reason.
    public init(
        _ reason: SetAsideReason, of partition: TopicPartition, topicID: TopicID?,
        offsets: Range<Offset>?, at time: Timestamp, uniqueID: UInt64
    ) {
        let digits = String(uniqueID, radix: 16)
        let suffix = String(repeating: "0", count: 16 - digits.utf8.count) + digits
        self.time = max(time, Timestamp(0))
        id = "\(self.time.rawValue)-\(reason.rawValue)-\(suffix)"
        self.reason = reason
        self.partition = partition
        self.topicID = topicID
        self.offsets = offsets
    }

    /// Creates a description from the directory names alone. Returns nil if `id` is not the name of an entry.
    init?(id: String, partition: TopicPartition) {
        guard let first = id.firstIndex(of: "-"), let last = id.lastIndex(of: "-"), first < last,
            let milliseconds = Int64(id[..<first]),
            let reason = SetAsideReason(rawValue: String(id[id.index(after: first)..<last]))
        else { return nil }
        self.id = id
        self.reason = reason
        self.partition = partition
        time = Timestamp(milliseconds)
    }

    /// Returns how long the node keeps this entry. Returns nil if the node keeps the entry until an operator discards
    /// it.
    ///
    /// The result is normally `configured`. For a stray log that contains records, the result is always nil, because
    /// Apache Kafka does not delete stray logs either.
    ///
    /// - Parameter configured: The value of `log.set.aside.retention.ms`, or nil for no limit.
    public func retention(configured: Duration?) -> Duration? {
        reason == .strayLog && impact != .noLoss ? nil : configured
    }

    /// Returns true if the entry's retention time has passed. `retention(configured:)` determines that time.
    public func isExpired(after configured: Duration?, now: Timestamp) -> Bool {
        guard let retention = retention(configured: configured), now >= time else { return false }
        return now.rawValue - time.rawValue >= retention.inMilliseconds
    }

    /// Writes `entry.properties` in `directory`.
    func write(in directory: String, on fileSystem: any FileSystem) throws(FileError) {
        var values = Properties()
        values["version"] = "0"
        values["reason"] = reason.rawValue
        values["time.ms"] = String(time.rawValue)
        values["topic"] = partition.topic.text
        values["partition"] = String(partition.partition)
        values["topic.id"] = topicID?.description
        values["start.offset"] = offsets.map { String($0.lowerBound.rawValue) }
        values["end.offset"] = offsets.map { String($0.upperBound.rawValue) }
        values["high.watermark"] = highWatermark.map { String($0.rawValue) }
        for (key, value) in attributes.sorted(by: { $0.key < $1.key }) {
            values[Self.attributePrefix + key] = value
        }
        let path = PathName.join(directory, Self.fileName)
        try AtomicFile(fileSystem: fileSystem, path: path)
            .replace(with: SharedBytes(utf8: values.storedText(at: time))).close()
    }

    /// Adds the values of `entry.properties` in `directory`. Returns false if the file is missing or corrupt.
    mutating func read(in directory: String, on fileSystem: any FileSystem) -> Bool {
        let file = AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, Self.fileName))
        let values: Properties
        do {
            guard let text = try file.read(limit: Self.maxFileBytes)?.utf8 else { return false }
            values = try Properties(parsing: text)
        } catch {
            return false
        }
        guard values["version"] == "0" else { return false }
        func offset(_ key: String) -> Offset? {
            values[key].flatMap { Int64($0) }.flatMap { $0 >= 0 ? Offset($0) : nil }
        }
        topicID = values["topic.id"].flatMap { UUID($0) }.map { TopicID($0) }
        if let start = offset("start.offset"), let end = offset("end.offset"), start <= end {
            offsets = start..<end
        }
        highWatermark = offset("high.watermark")
        for key in values.keys where key.hasPrefix(Self.attributePrefix) {
            attributes[String(key.dropFirst(Self.attributePrefix.count))] = values[key]
        }
        return true
    }
}
