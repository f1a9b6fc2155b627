internal import ConnectAPI
internal import RegistryClient
internal import SchemaFormats

/// The format of `io.confluent.connect.protobuf.ProtobufConverter`.
struct ProtobufFormat: RegistryFormat {
    /// A .proto file, with the readers of the message types that records have used so far.
    final class Reader {
        let file: ProtobufSchema
        /// All message types share one builder, so that the schema expansion limits apply to their total.
        var builder: ProtobufReaderBuilder
        var messages: [String: Result<ProtobufReader, ConnectError>] = [:]

        init(_ file: ProtobufSchema, options: ProtobufOptions) {
            self.file = file
            builder = ProtobufReaderBuilder(types: file.types, options: options)
        }
    }

    static var type: SchemaType { .protobuf }
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.protobuf.ProtobufConverter",
        summary: "Converts values to and from Protobuf, with a schema registry.",
        config: RegistrySettings.definition + ProtobufOptions.definition,
        usage: RegistrySettings.usage)

    private let options: ProtobufOptions

    init(_ config: Config) { options = ProtobufOptions(config) }

    func schemaText(for schema: Schema?) throws(ConnectError) -> String {
        let text = try ProtobufSchemaWriter.text(for: schema, options: options)
        do {
            return try ProtobufSchema(parsing: text).canonicalText
        } catch {
            throw ConnectError(
                .data, "The record's schema has no Protobuf equivalent. \(error)",
                remedy:
                    "For an invalid name, rename the field or set scrub.invalid.names=true on the converter."
            )
        }
    }

    func payload(for data: SchemaAndValue, writer: WriterSchema) throws(ConnectError) -> [UInt8] {
        guard case .protobuf(let file) = writer.schema else {
            throw ConnectError(expected: .protobuf, found: writer.schema)
        }
        let name = data.schema?.name?.unqualified
        guard let message = file.messages.first(where: { $0.name == name }) ?? file.messages.first
        else {
            throw ConnectError(
                .data, "The Protobuf schema with the ID \(writer.id) declares no message type.")
        }
        let fields = try ProtobufValueWriter(types: file.types, options: options).messageFields(
            data.value, as: message)
        return try mappingPayloadError { () throws(PayloadError) in
            try file.encode(fields, as: message)
        }
    }

    func makeReader(for record: FramedPayload) throws(ConnectError) -> Reader {
        guard case .protobuf(let file) = record.schema else {
            throw ConnectError(expected: .protobuf, found: record.schema)
        }
        return Reader(file, options: options)
    }

    func nodeCount(of reader: Reader) -> Int { reader.builder.expansion.nodes }

    func read(_ payload: ArraySlice<UInt8>, with reader: Reader) throws(ConnectError)
        -> SchemaAndValue
    {
        let (message, fields) = try mappingPayloadError { () throws(PayloadError) in
            try reader.file.decodeMessage(payload: payload)
        }
        let result =
            reader.messages[message.fullName]
            ?? Result { () throws(ConnectError) in try reader.builder.reader(for: message) }
        reader.messages[message.fullName] = result
        let values = try result.get()
        var expansion = ValueExpansionLimit(payloadSize: payload.count)
        return SchemaAndValue(values.schema, try values.connectValue(.message(fields), &expansion))
    }
}
