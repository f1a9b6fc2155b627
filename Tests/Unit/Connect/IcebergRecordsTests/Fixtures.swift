import ConnectAPI
import ConnectFormats
import IcebergFormat
import IcebergRecords
import Parquet
import Testing

/// Returns schemaless data as `JsonConverter` decodes it.
func json(_ text: String) throws -> SchemaAndValue {
    try JSONConverter(schemasEnabled: false).decode(Array(text.utf8), topic: "t")
}

func structure(name: String? = nil, _ fields: KeyValuePairs<String, (Schema, Value)>)
    -> SchemaAndValue
{
    var builder = SchemaBuilder(.struct, name: name)
    for (name, field) in fields { builder.addField(name, field.0) }
    return SchemaAndValue(Struct(builder.build(), values: fields.map(\.value.1)))
}

func debezium(_ kind: Schema.Kind, _ name: String) -> Schema {
    SchemaBuilder(kind, name: "io.debezium." + name).build()
}

func decimal(precision: Int, scale: Int32) -> Schema {
    Schema.decimal(scale: scale).modified {
        $0.setParameter("connect.decimal.precision", "\(precision)")
    }
}

func envelope(_ operation: String, before: String = "null", after: String = "null") throws
    -> SchemaAndValue
{
    try json(
        """
        {"before":\(before),"after":\(after),"op":"\(operation)","ts_ms":5,
         "source":{"connector":"postgresql","db":"shop","schema":"public","table":"orders"}}
        """)
}

func sinkRecord(_ value: SchemaAndValue, key: SchemaAndValue = .null, offset: Int64 = 0)
    -> SinkRecord
{
    SinkRecord(
        ConnectRecord(
            topic: "t", partition: 2, key: key, value: value, timestamp: 9, offset: offset),
        origin: SinkPartition(topic: "t", partition: 2), offset: offset)
}

func upsertChange(_ value: SchemaAndValue, key: SchemaAndValue = .null) throws -> RecordChange {
    var reader = ChangeReader(mode: .upsert())
    let change = try reader.change(for: sinkRecord(value, key: key))
    return try #require(change)
}

/// Expects an error of the kind `data` whose text contains `text`.
func expectBadRecord(
    _ text: String, sourceLocation: SourceLocation = #_sourceLocation, _ body: () throws -> Any?
) {
    let error = #expect(throws: ConnectError.self, sourceLocation: sourceLocation) {
        _ = try body()
    }
    #expect(error?.kind == .data, sourceLocation: sourceLocation)
    #expect(
        error?.description.contains(text) == true, "\(String(describing: error))",
        sourceLocation: sourceLocation)
}

/// A table that is created and evolves as it does in the sink's task.
final class Table {
    var schema: IcebergSchema?
    var options = RowOptions()
    var nameMapping: String?
    private(set) var converter: RowConverter?

    /// Creates a table with optional columns, or a table that the first record creates.
    init(_ columns: KeyValuePairs<String, IcebergType> = [:], evolves: Bool = true) {
        options.evolvesSchema = evolves
        let fields = columns.enumerated().map {
            IcebergField(id: $0 + 1, name: $1.key, type: $1.value)
        }
        schema = fields.isEmpty ? nil : IcebergSchema(fields: fields)
    }

    /// The dotted names and the types of all fields, with an exclamation mark after a required field.
    var columns: [String] {
        guard let schema else { return [] }
        return schema.allFields.map {
            "\(schema.name(ofField: $0.id) ?? "") \($0.type)\($0.isRequired ? "!" : "")"
        }
    }

    @discardableResult
    func apply(_ change: RecordChange) throws -> Conversion {
        let current = try #require(
            try schema ?? RowConverter.newTableSchema(for: change, options: options))
        schema = current
        let converter =
            try converter
            ?? RowConverter(
                schema: current, lastColumnID: current.highestFieldID, nameMapping: nameMapping,
                options: options)
        self.converter = converter
        let result = try converter.convert(change)
        guard case .evolve(let evolved, let lastColumnID) = result else { return result }
        #expect(lastColumnID == evolved.highestFieldID)
        #expect(Set(evolved.allFields.map(\.id)).count == evolved.allFields.count)
        (schema, self.converter) = (evolved, nil)
        return try apply(change)
    }

    @discardableResult
    func append(_ value: SchemaAndValue) throws -> [ParquetValue]? {
        if case .append(let row) = try apply(RecordChange(.append, row: value)) { row } else { nil }
    }

    @discardableResult
    func upsert(_ value: SchemaAndValue, key: SchemaAndValue = .null) throws -> Conversion.Upsert? {
        if case .upsert(let upsert) = try apply(upsertChange(value, key: key)) {
            upsert
        } else {
            nil
        }
    }

    func delete(_ value: SchemaAndValue = .null, key: SchemaAndValue) throws -> [ParquetValue]? {
        if case .delete(let key) = try apply(upsertChange(value, key: key)) {
            key.values
        } else {
            nil
        }
    }
}
