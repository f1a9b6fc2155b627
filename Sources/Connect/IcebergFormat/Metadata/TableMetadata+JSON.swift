internal import Bytes
internal import Compression
internal import Model
package import TextFormats

extension TableMetadata {
    /// The maximum size of a metadata file after decompression.
    package static let fileBytesMax = 128 << 20
    /// The parser's limits for metadata. Each nested struct of a schema takes three levels.
    package static let parseOptions = JSONValue.ParseOptions(depthMax: 256)

    private static let knownFields: Set = [
        "format-version", "table-uuid", "location", "last-sequence-number", "last-updated-ms",
        "last-column-id", "schema", "schemas", "current-schema-id", "partition-spec",
        "partition-specs", "default-spec-id", "last-partition-id", "properties",
        "current-snapshot-id", "next-row-id", "refs", "snapshots", "statistics",
        "partition-statistics", "snapshot-log", "metadata-log",
    ]

    /// Parses a metadata file, which may be compressed with gzip.
    package init(bytes: [UInt8]) throws(IcebergError) {
        let codec: CompressionCodec = bytes.starts(with: [0x1f, 0x8b]) ? .gzip : .none
        let json: JSONValue
        do {
            guard let text = try codec.decompress(SharedBytes(bytes), limit: Self.fileBytesMax).utf8
            else { throw DecodeError.invalidUTF8 }
            json = try JSONValue(parsing: text, options: Self.parseOptions)
        } catch {
            throw IcebergError("The table metadata cannot be read: \(error).")
        }
        try self.init(json: json)
    }

    package init(json: JSONValue) throws(IcebergError) {
        let version = try json.required("format-version", \.asInt)
        guard Self.formatVersions.contains(version) else {
            throw IcebergError(
                "The table has format version \(version), but only versions 1 to 3 are supported.",
                kind: .unsupported)
        }
        var preserved = PreservedJSON(otherFields: json.members(except: Self.knownFields))
        // The last partition ID never changes here, but it can exceed the IDs of the remaining specs.
        preserved.lastPartitionID = try json.optional("last-partition-id", \.asInt)
        let (schemas, currentSchema) = try Self.parseSchemas(json, preserving: &preserved)
        let (specs, defaultSpec) = try Self.parseSpecs(json, preserving: &preserved)
        self.init(
            formatVersion: version, uuid: try json.required("table-uuid", \.string).lowercased(),
            location: try json.required("location", \.string),
            lastUpdated: try json.required("last-updated-ms", \.asTimestamp),
            lastColumnID: try json.required("last-column-id", \.asInt), schemas: schemas,
            currentSchema: currentSchema, specs: specs, defaultSpec: defaultSpec,
            preserved: preserved)
        if version >= 2 {
            lastSequenceNumber = try json.required("last-sequence-number", \.asCount)
        }
        if version >= 3 { nextRowID = try json.required("next-row-id", \.asCount) }
        properties = try json.optional("properties", \.asStringMap) ?? [:]
        try parseSnapshots(json)
        try parseLogsAndStatistics(json)
    }

    private static func parseSchemas(_ json: JSONValue, preserving preserved: inout PreservedJSON)
        throws(IcebergError) -> (all: [IcebergSchema], current: IcebergSchema)
    {
        guard let list = try json.optional("schemas", \.array) else {
            let only = try IcebergSchema(json: json.required("schema", \.self))
            return ([only], only)
        }
        let schemas = try list.map(IcebergSchema.init(json:))
        preserved.schemas = Dictionary(zip(schemas.map(\.id), list)) { first, _ in first }
        let current = try json.required("current-schema-id") { id in
            schemas.first { $0.id == id.asInt }
        }
        return (schemas, current)
    }

    private static func parseSpecs(_ json: JSONValue, preserving preserved: inout PreservedJSON)
        throws(IcebergError) -> (all: [PartitionSpec], default: PartitionSpec)
    {
        guard let list = try json.optional("partition-specs", \.array) else {
            let only = try PartitionSpec(
                id: 0, fieldsJSON: json.required("partition-spec", \.array))
            return ([only], only)
        }
        let specs = try list.map(PartitionSpec.init(json:))
        preserved.specs = Dictionary(zip(specs.map(\.id), list)) { first, _ in first }
        return (
            specs, try json.required("default-spec-id") { id in specs.first { $0.id == id.asInt } }
        )
    }

    private mutating func parseSnapshots(_ json: JSONValue) throws(IcebergError) {
        snapshots = try json.elements(of: "snapshots").map(Snapshot.init(json:))
        for member in try json.optional("refs", \.members) ?? [] {
            refs[member.name] = try SnapshotRef(json: member.value)
        }
        if let current = try json.optional("current-snapshot-id", \.asLong), current != -1 {
            let main = refs[SnapshotRef.main] ?? SnapshotRef(snapshotID: current)
            guard main.snapshotID == current else {
                throw IcebergError(
                    "The table's current snapshot is not the head of its main branch.")
            }
            refs[SnapshotRef.main] = main
        }
        if let name = firstDanglingRef {
            throw IcebergError("The table metadata lacks the snapshot of the reference '\(name)'.")
        }
    }

    /// The name of a reference whose snapshot does not exist.
    var firstDanglingRef: String? {
        let ids = Set(snapshots.map(\.id))
        return refs.filter { !ids.contains($0.value.snapshotID) }.keys.min()
    }

    private mutating func parseLogsAndStatistics(_ json: JSONValue) throws(IcebergError) {
        func statisticsFile(_ json: JSONValue) throws(IcebergError) -> StatisticsFile {
            StatisticsFile(
                snapshotID: try json.required("snapshot-id", \.asLong),
                path: try json.required("statistics-path", \.string), json: json)
        }
        statistics = try json.elements(of: "statistics").map(statisticsFile)
        partitionStatistics = try json.elements(of: "partition-statistics").map(statisticsFile)
        snapshotLog = try json.elements(of: "snapshot-log").map { entry throws(IcebergError) in
            SnapshotLogEntry(
                timestamp: try entry.required("timestamp-ms", \.asTimestamp),
                snapshotID: try entry.required("snapshot-id", \.asLong))
        }
        metadataLog = try json.elements(of: "metadata-log").map { entry throws(IcebergError) in
            MetadataLogEntry(
                timestamp: try entry.required("timestamp-ms", \.asTimestamp),
                path: try entry.required("metadata-file", \.string))
        }
    }

    /// The contents of the metadata file.
    package var bytes: [UInt8] { Array(json.text().utf8) }

    package var json: JSONValue {
        let partitionIDs = specs.flatMap(\.fields).map(\.id)
        let lastPartitionID = partitionIDs.reduce(
            preserved.lastPartitionID ?? PartitionSpec.firstFieldID - 1, max)
        // Older readers of format versions 1 and 2 need -1 for a table without a current snapshot.
        let noSnapshot: JSONValue = formatVersion >= 3 ? .null : .integer(-1)
        return JSONValue(fields: [
            "format-version": .integer(formatVersion), "table-uuid": .string(uuid),
            "location": .string(location),
            "last-sequence-number": formatVersion >= 2 ? .integer(lastSequenceNumber) : nil,
            "last-updated-ms": .integer(lastUpdated.rawValue),
            "last-column-id": .integer(lastColumnID),
            "schema": formatVersion == 1 ? currentSchema.json : nil,
            "current-schema-id": .integer(currentSchema.id),
            "schemas": .array(schemas.map { preserved.schemas[$0.id] ?? $0.json }),
            "partition-spec": formatVersion == 1 ? defaultSpec.fieldsJSON : nil,
            "default-spec-id": .integer(defaultSpec.id),
            "partition-specs": .array(specs.map { preserved.specs[$0.id] ?? $0.json }),
            "last-partition-id": .integer(lastPartitionID),
            "properties": JSONValue(sorting: properties),
            "current-snapshot-id": refs[SnapshotRef.main]?.snapshotID.jsonValue ?? noSnapshot,
            "next-row-id": formatVersion >= 3 ? .integer(nextRowID) : nil,
        ]).merging(.object(preserved.otherFields)).merging(historyJSON)
    }

    private var historyJSON: JSONValue {
        let snapshotLog: [JSONValue] = snapshotLog.map {
            ["timestamp-ms": $0.timestamp.rawValue, "snapshot-id": $0.snapshotID]
        }
        let metadataLog: [JSONValue] = metadataLog.map {
            ["timestamp-ms": $0.timestamp.rawValue, "metadata-file": $0.path]
        }
        return [
            "refs": JSONValue(sorting: refs.mapValues(\.json)), "snapshots": snapshots.map(\.json),
            "statistics": statistics.map(\.json),
            "partition-statistics": partitionStatistics.map(\.json),
            "snapshot-log": snapshotLog, "metadata-log": metadataLog,
        ]
    }
}

extension JSONValue {
    fileprivate func elements(of name: String) throws(IcebergError) -> [JSONValue] {
        try optional(name, \.array) ?? []
    }
}
