internal import Model
internal import SchemaFormats
internal import TextFormats

/// One field of an Avro record: its declaration, and the function that takes its value from a `Source`.
struct AvroColumn<Source>: Sendable {
    let declaration: JSONValue
    let value: @Sendable (Source) -> AvroValue

    static func required(
        _ id: Int, _ name: String, _ type: some JSONConvertible,
        value: @escaping @Sendable (Source) -> AvroValue
    ) -> Self {
        Self(declaration: ["name": name, "type": type, "field-id": id], value: value)
    }

    static func optional(
        _ id: Int, _ name: String, _ type: some JSONConvertible,
        value: @escaping @Sendable (Source) -> AvroValue?
    ) -> Self {
        let union = JSONValue.array([.string("null"), type.jsonValue])
        return Self(
            declaration: ["name": name, "type": union, "default": JSONValue.null, "field-id": id]
        ) { value($0).map { .union(1, $0) } ?? .union(0, .null) }
    }
}

/// The Avro record type in which a `Source` is written.
struct AvroRecordType<Source>: JSONConvertible, Sendable {
    let name: String
    let columns: [AvroColumn<Source>]

    var jsonValue: JSONValue {
        ["type": "record", "name": name, "fields": columns.map(\.declaration)]
    }

    func value(_ source: Source) -> AvroValue { .record(columns.map { $0.value(source) }) }
}

extension JSONValue {
    static func avroList(of items: some JSONConvertible, elementID: Int) -> JSONValue {
        ["type": "array", "items": items, "element-id": elementID]
    }
}

extension AvroValue {
    /// Returns an int. A number outside the range becomes a long, which the encoder then rejects.
    static func checkedInt(_ number: some BinaryInteger) -> AvroValue {
        Int32(exactly: number).map(AvroValue.int) ?? .long(Int64(number))
    }
}

/// A writer of an Avro container file in memory. It uses the codec `deflate`, which every Iceberg reader supports.
struct AvroRecordWriter<Source>: Sendable {
    private let type: AvroRecordType<Source>
    private let schema: AvroSchema
    private var container: AvroContainerWriter
    private var output: [UInt8] = []

    /// The size of the file so far, in which the last block is not compressed yet.
    var size: Int { output.count + container.bufferedBytes }

    init(type: AvroRecordType<Source>, metadata: [String: String], syncMarker: UUID)
        throws(IcebergError)
    {
        self.type = type
        do {
            schema = try AvroSchema(parsing: type.jsonValue.text())
            container = try AvroContainerWriter(
                schema: schema, codec: .deflate, syncMarker: syncMarker.bigEndianBytes,
                metadata: metadata)
        } catch {
            throw IcebergError("The Avro schema of a \(type.name) is invalid. \(error)")
        }
    }

    mutating func append(_ source: Source) throws(IcebergError) {
        do {
            output += try container.append(schema.payload(for: type.value(source)))
        } catch {
            throw IcebergError("A \(type.name) cannot be written. \(error)")
        }
    }

    /// Returns the complete file.
    mutating func finish() throws(IcebergError) -> [UInt8] {
        do {
            output += try container.flush()
        } catch {
            throw IcebergError("A \(type.name) cannot be written. \(error)")
        }
        return output
    }
}
