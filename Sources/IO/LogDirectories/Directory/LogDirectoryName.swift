public import Model

/// The parsed name of a subdirectory of a log directory.
public enum LogDirectoryName: Hashable, Sendable {
    /// The directory of a partition's log.
    case log(TopicPartition)
    /// The directory of the cluster metadata log.
    case metadata
    /// A deleted log whose files have not been removed yet.
    case deleted(String)
    /// The directory of a future log.
    case future(TopicPartition, name: String)
    /// A stray log, whose partition is not assigned to this broker.
    case stray(String)
    /// An unrecognized directory.
    case other(String)

    package static let deletedSuffix = "-delete"
    static let futureSuffix = "-future"
    static let straySuffix = "-stray"
    /// The name of the directory of `SetAsideStore`.
    static let setAsideStore = "__cluster_metadata-1.set-aside-stray"
    /// The name of that directory in a log directory of Kafka 3.6 or earlier. Releases before 3.6.1 cannot parse the
    /// suffix `-stray`.
    static let legacySetAsideStore = "__cluster_metadata-1.set-aside-future"
    package static let setAsideStores = [setAsideStore, legacySetAsideStore]
    /// The maximum length of a file name.
    static let lengthMax = 255

    public init(_ name: String) {
        if name == TopicPartition.metadata.description {
            self = .metadata
        } else if name == Self.legacySetAsideStore {
            self = .stray(name)
        } else if name.hasSuffix(Self.deletedSuffix), name.contains(".") {
            self = .deleted(name)
        } else if name.hasSuffix(Self.straySuffix), name.contains(".") {
            self = .stray(name)
        } else if name.hasSuffix(Self.futureSuffix), let dot = name.lastIndex(of: ".") {
            self = Self.partition(name[..<dot]).map { .future($0, name: name) } ?? .other(name)
        } else {
            self = Self.partition(name[...]).map { .log($0) } ?? .other(name)
        }
    }

    private static func partition(_ name: Substring) -> TopicPartition? {
        guard let dash = name.lastIndex(of: "-"), dash > name.startIndex else { return nil }
        let digits = name[name.index(after: dash)...]
        guard let first = digits.utf8.first,
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(first),
            let partition = Int32(digits)
        else { return nil }
        return TopicPartition(Identifier(String(name[..<dash])), partition)
    }

    /// Returns the directory name for a deleted log: `<topic>-<n>.<32 hex digits>-delete`. The topic is shortened if
    /// the name would be too long.
    public static func deleted(_ partition: TopicPartition, _ uniqueID: UUID) -> String {
        named(partition, uniqueID, deletedSuffix)
    }

    /// Returns the directory name for a future log.
    public static func future(_ partition: TopicPartition, _ uniqueID: UUID) -> String {
        named(partition, uniqueID, futureSuffix)
    }

    /// Returns the directory name for a stray log.
    public static func stray(_ partition: TopicPartition, _ uniqueID: UUID) -> String {
        named(partition, uniqueID, straySuffix)
    }

    /// Returns true if the names of the partition's deleted logs and future logs have a shortened topic.
    public static func isShortened(_ partition: TopicPartition) -> Bool {
        !future(partition, .zero).hasPrefix("\(partition).")
    }

    private static func named(
        _ partition: TopicPartition, _ uniqueID: UUID, _ ending: String
    ) -> String {
        func hex(_ value: UInt64) -> String {
            let digits = String(value, radix: 16)
            return String(repeating: "0", count: 16 - digits.utf8.count) + digits
        }
        let suffix = ".\(hex(uniqueID.high))\(hex(uniqueID.low))\(ending)"
        let number = "-\(partition.partition)"
        let maxTopicLength = lengthMax - suffix.utf8.count - number.utf8.count
        return partition.topic.text.prefix(maxTopicLength) + number + suffix
    }
}
