package import Model
package import TextFormats

/// The description of a table that a catalog is to create.
package struct TableDefinition: Hashable, Sendable {
    private static let formatVersionKey = "format-version"
    private static let defaultFormatVersion = "2"

    package var identifier: TableIdentifier
    package var schema: IcebergSchema
    package var spec: PartitionSpec
    /// The table's directory, or nil if the catalog chooses the directory.
    package var location: String?
    /// The table properties. The entry `format-version` selects the format version, and is not stored.
    package var properties: [String: String]

    package init(
        identifier: TableIdentifier, schema: IcebergSchema, spec: PartitionSpec = .unpartitioned,
        location: String? = nil, properties: [String: String] = [:]
    ) {
        self.identifier = identifier
        self.schema = schema
        self.spec = spec
        self.location = location
        self.properties = properties
    }

    /// The body of the REST catalog's `CreateTableRequest`. The catalog may assign other field IDs.
    package var createRequestJSON: JSONValue {
        var properties = properties
        properties[Self.formatVersionKey] = formatVersionText
        return JSONValue(fields: [
            "name": .string(identifier.name), "location": location?.jsonValue,
            "schema": schema.json, "partition-spec": spec.json, "stage-create": .bool(false),
            "properties": JSONValue(sorting: properties),
        ])
    }

    /// Returns the first metadata of the table, at the location that the catalog has chosen.
    package func metadata(location: String, uuid: UUID, now: Timestamp) throws(IcebergError)
        -> TableMetadata
    {
        guard let version = Int(formatVersionText), TableMetadata.formatVersions.contains(version)
        else {
            throw IcebergError(
                "The table property format-version is '\(formatVersionText)'. Use 1, 2 or 3.",
                kind: .unsupported)
        }
        _ = try Partitioner(spec: spec, schema: schema)
        var table = TableMetadata(
            formatVersion: version, uuid: uuid.hyphenated, location: location, lastUpdated: now,
            lastColumnID: schema.highestFieldID, schemas: [schema], currentSchema: schema,
            specs: [spec], defaultSpec: spec)
        table.properties = properties.filter { $0.key != Self.formatVersionKey }
        let unsorted: JSONValue = ["order-id": 0, "fields": JSONValue.array([])]
        table.preserved.otherFields = [
            JSONValue.Member(name: "default-sort-order-id", value: .integer(0)),
            JSONValue.Member(name: "sort-orders", value: .array([unsorted])),
        ]
        return table
    }

    private var formatVersionText: String {
        properties[Self.formatVersionKey] ?? Self.defaultFormatVersion
    }
}
