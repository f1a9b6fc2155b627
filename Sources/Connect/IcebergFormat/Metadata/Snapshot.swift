package import Model
package import TextFormats

/// The state of a table's files after one commit.
package struct Snapshot: Hashable, Sendable {
    package enum Operation: String, Sendable {
        case append, replace, overwrite, delete
    }

    package var id: Int64
    package var parentID: Int64?
    /// The position of the snapshot in the order of all commits. It is always 0 in format version 1.
    package var sequenceNumber: Int64
    package var timestamp: Timestamp
    /// The full URI of the manifest list.
    package var manifestList: String
    /// The summary, including the entry `operation`.
    package var summary: [String: String] = [:]
    package var schemaID: Int?
    /// The first row ID that the snapshot assigned (format version 3).
    package var firstRowID: Int64?
    /// The number of row IDs that the snapshot assigned (format version 3).
    package var addedRows: Int64?
    private var otherFields: [JSONValue.Member] = []

    package init(
        id: Int64, parentID: Int64?, sequenceNumber: Int64, timestamp: Timestamp,
        manifestList: String
    ) {
        self.id = id
        self.parentID = parentID
        self.sequenceNumber = sequenceNumber
        self.timestamp = timestamp
        self.manifestList = manifestList
    }

    package var operation: Operation? {
        summary["operation"].flatMap(Operation.init(rawValue:))
    }

    private static let knownFields: Set = [
        "snapshot-id", "parent-snapshot-id", "sequence-number", "timestamp-ms", "manifest-list",
        "summary", "schema-id", "first-row-id", "added-rows",
    ]

    package init(json: JSONValue) throws(IcebergError) {
        self.init(
            id: try json.required("snapshot-id", \.asLong),
            parentID: try json.optional("parent-snapshot-id", \.asLong),
            sequenceNumber: try json.optional("sequence-number", \.asCount) ?? 0,
            timestamp: try json.required("timestamp-ms", \.asTimestamp),
            manifestList: try json.required("manifest-list", \.string))
        summary = try json.optional("summary", \.asStringMap) ?? [:]
        schemaID = try json.optional("schema-id", \.asInt)
        firstRowID = try json.optional("first-row-id", \.asCount)
        addedRows = try json.optional("added-rows", \.asCount)
        otherFields = json.members(except: Self.knownFields)
    }

    package var json: JSONValue {
        JSONValue(fields: [
            "sequence-number": sequenceNumber > 0 ? .integer(sequenceNumber) : nil,
            "snapshot-id": .integer(id), "parent-snapshot-id": parentID?.jsonValue,
            "timestamp-ms": .integer(timestamp.rawValue),
            "summary": summary.isEmpty ? nil : JSONValue(sorting: summary),
            "manifest-list": .string(manifestList), "schema-id": schemaID?.jsonValue,
            "first-row-id": firstRowID?.jsonValue, "added-rows": addedRows?.jsonValue,
        ]).merging(.object(otherFields))
    }
}

/// A branch or a tag, with its retention settings.
package struct SnapshotRef: Hashable, Sendable {
    package enum Kind: String, Sendable {
        case branch, tag
    }

    /// The name of the branch whose head is the table's current snapshot.
    package static let main = "main"

    package var snapshotID: Int64
    package var kind: Kind
    package var minSnapshotsToKeep: Int?
    package var maxSnapshotAgeMs: Int64?
    package var maxRefAgeMs: Int64?
    private var otherFields: [JSONValue.Member] = []

    package init(snapshotID: Int64, kind: Kind = .branch) {
        self.snapshotID = snapshotID
        self.kind = kind
    }

    init(json: JSONValue) throws(IcebergError) {
        self.init(
            snapshotID: try json.required("snapshot-id", \.asLong),
            kind: try json.required("type") {
                $0.string.flatMap { Kind(rawValue: $0.lowercased()) }
            })
        minSnapshotsToKeep = try json.optional("min-snapshots-to-keep", \.asInt)
        maxSnapshotAgeMs = try json.optional("max-snapshot-age-ms", \.asLong)
        maxRefAgeMs = try json.optional("max-ref-age-ms", \.asLong)
        otherFields = json.members(except: [
            "snapshot-id", "type", "min-snapshots-to-keep", "max-snapshot-age-ms", "max-ref-age-ms",
        ])
    }

    var json: JSONValue {
        JSONValue(fields: [
            "snapshot-id": .integer(snapshotID), "type": .string(kind.rawValue),
            "min-snapshots-to-keep": minSnapshotsToKeep?.jsonValue,
            "max-snapshot-age-ms": maxSnapshotAgeMs?.jsonValue,
            "max-ref-age-ms": maxRefAgeMs?.jsonValue,
        ]).merging(.object(otherFields))
    }
}
