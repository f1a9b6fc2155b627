package import TextFormats

/// One field of a partition spec.
package struct PartitionField: Hashable, Sendable {
    /// The ID of the column from which the partition value is derived.
    package var sourceID: Int
    package var id: Int
    package var name: String
    package var transform: PartitionTransform

    package init(sourceID: Int, id: Int, name: String, transform: PartitionTransform) {
        self.sourceID = sourceID
        self.id = id
        self.name = name
        self.transform = transform
    }
}

/// The definition of how a table derives a partition tuple from a row.
package struct PartitionSpec: Hashable, Sendable {
    /// The ID of a table's first partition field.
    package static let firstFieldID = 1_000
    package static let unpartitioned = PartitionSpec(fields: [])

    package var id: Int
    package var fields: [PartitionField]

    package init(id: Int = 0, fields: [PartitionField]) {
        self.id = id
        self.fields = fields
    }

    /// Returns the fields of the partition tuple.
    ///
    /// - Throws: ``IcebergError`` if the schema lacks a source column, or a transform cannot be applied.
    package func partitionType(in schema: IcebergSchema) throws(IcebergError) -> [IcebergField] {
        try fields.map { field throws(IcebergError) in
            // Format version 1 keeps a dropped partition field as void, and its source column may be gone.
            let fallback: IcebergType? = field.transform == .void ? .int : nil
            let source = schema.field(id: field.sourceID)?.type
            guard let type = source.flatMap(field.transform.resultType) ?? fallback else {
                throw IcebergError(
                    "The partition field '\(field.name)' is not supported, because the transform "
                        + "\(field.transform) cannot be applied to "
                        + (source.map { "the type \($0)." } ?? "a column that does not exist."),
                    kind: .unsupported)
            }
            return IcebergField(id: field.id, name: field.name, type: type)
        }
    }
}

extension PartitionSpec {
    package init(json: JSONValue) throws(IcebergError) {
        try self.init(
            id: json.required("spec-id", \.asInt), fieldsJSON: json.required("fields", \.array))
    }

    /// Parses the fields of a spec. Fields of format version 1 may lack IDs, and are then numbered in order.
    init(id: Int, fieldsJSON: [JSONValue]) throws(IcebergError) {
        var fields: [PartitionField] = []
        for json in fieldsJSON {
            // A transform with several sources has `source-ids`. All such transforms are unknown to this module.
            let sourceID =
                if let first = json["source-ids"]?.asInts?.first { first } else {
                    try json.required("source-id", \.asInt)
                }
            fields.append(
                PartitionField(
                    sourceID: sourceID,
                    id: try json.optional("field-id", \.asInt) ?? Self.firstFieldID + fields.count,
                    name: try json.required("name", \.string),
                    transform: PartitionTransform(name: try json.required("transform", \.string))))
        }
        self.init(id: id, fields: fields)
    }

    package var json: JSONValue { ["spec-id": id, "fields": fieldsJSON] }

    var fieldsJSON: JSONValue {
        .array(
            fields.map {
                [
                    "name": $0.name, "transform": $0.transform.description,
                    "source-id": $0.sourceID, "field-id": $0.id,
                ]
            })
    }
}
