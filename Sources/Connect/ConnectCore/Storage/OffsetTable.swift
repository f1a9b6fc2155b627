internal import Bytes
public import ConnectAPI
internal import TextFormats

/// The source offsets of all connectors, built from the records of an offsets topic or file.
///
/// A Java worker looks up a source partition by the exact bytes of its JSON key, and the order of the JSON members
/// varies between connectors. This table compares parsed keys, and writes updates under the key bytes that it has read.
public struct OffsetTable: Sendable {
    private struct StoredOffset {
        var keys: [SharedBytes] = []
        var offset: SourceOffset?
    }

    private var connectors: [String: [SourcePartition: StoredOffset]] = [:]

    public init() {}

    /// Applies a record. Returns false if the record is malformed.
    @discardableResult public mutating func apply(_ entry: LogEntry) -> Bool {
        let offset = entry.value.flatMap(JSONValue.init(bytes:)).flatMap(SourceOffset.init(json:))
        guard let key = JSONValue(bytes: entry.key)?.array, key.count == 2,
            let name = key[0].string,
            let fields = SourceOffset(json: key[1] == .null ? .object([]) : key[1]),
            (offset == nil) == (entry.value == nil)
        else { return false }
        let partition = SourcePartition(fields)
        var stored = connectors[name]?[partition] ?? StoredOffset()
        if !stored.keys.contains(entry.key) { stored.keys.append(entry.key.detached()) }
        stored.offset = offset
        connectors[name, default: [:]][partition] = stored
        return true
    }

    public func offsets(of connector: String) -> [SourcePartition: SourceOffset] {
        connectors[connector]?.compactMapValues(\.offset) ?? [:]
    }

    /// Returns the records that store `offsets`, sorted by key. A nil offset becomes a tombstone.
    public func entries(
        storing offsets: [SourcePartition: SourceOffset?], of connector: String
    ) throws(ConnectError) -> [LogEntry] {
        var entries: [LogEntry] = []
        for (partition, offset) in offsets {
            let value = try offset?.json().bytes
            var keys = connectors[connector]?[partition]?.keys ?? []
            if keys.isEmpty { keys = [try Self.encodeKey(connector, partition)] }
            entries += keys.map { LogEntry(key: $0, value: value) }
        }
        return entries.sorted { $0.key.array.lexicographicallyPrecedes($1.key.array) }
    }

    /// Encodes an offset key so that a Java worker can find the offset. The JSON members are in the iteration order of
    /// a small `java.util.HashMap`, because most Java connectors use that class for their source partitions.
    private static func encodeKey(_ connector: String, _ partition: SourcePartition)
        throws(ConnectError) -> SharedBytes
    {
        func hashMapBucket(_ member: JSONValue.Member) -> UInt32 {
            let hash = member.name.utf16.reduce(UInt32(0)) { $0 &* 31 &+ UInt32($1) }
            return (hash ^ hash >> 16) & 15
        }
        let members = try partition.fields.json().members ?? []
        return JSONValue.array([
            .string(connector), .object(members.sorted { hashMapBucket($0) < hashMapBucket($1) }),
        ]).bytes
    }
}
