public import RegistryClient
public import SchemaFormats
public import Serialization

extension Serde where Value: Codable & SendableMetatype {
    /// Returns a serde that represents a `Codable` value as a Protobuf message with a schema ID, like Confluent's
    /// `KafkaProtobufSerializer` and `KafkaProtobufDeserializer`. The serde needs no generated code.
    ///
    /// The first record with a schema in a topic needs a request to the registry. The producer and the consumers
    /// suspend for the request, whereas a direct call of the serde blocks its thread. The serde throws
    /// `RegistryClientError` if a schema cannot be obtained, `SerializationError` if a value or a payload does not
    /// match its message, and `DecodingError` if the message does not match `Value`.
    ///
    /// - Parameters:
    ///   - schema: The .proto file that declares the message of `Value`. Records of other versions are read by the
    ///     field numbers of this file. With nil, the serde writes with the subject's latest version, and reads each
    ///     record as written.
    ///   - message: The full name of the message that the serde writes. The default is the file's first message.
    ///   - references: The registered schemas that `schema` imports, except for Google's and Confluent's own files.
    ///   - registry: The client with which the serde registers and fetches schemas.
    ///   - settings: The rules that select the subject and the schema ID of a written record.
    public static func protobuf(
        schema: String?, message: String? = nil, references: [SchemaReference] = [],
        registry: SchemaRegistryClient,
        settings: SerializerSettings = SerializerSettings()
    ) -> Serde {
        let local = schema.map {
            LocalSchema(
                SchemaDefinition(type: .protobuf, text: $0, references: references),
                recordName: message)
        }
        let shared = RegistrySerde(.protobuf, local: local, registry: registry, settings: settings)
        @Sendable func requireProtobufSchema(_ schema: AnySchema) throws -> ProtobufSchema {
            guard case .protobuf(let file) = schema else { throw shared.wrongFormatError(schema) }
            return file
        }
        return shared.serde { value, writer in
            let (own, selected) = (
                try requireProtobufSchema(writer.local ?? writer.schema),
                try requireProtobufSchema(writer.schema)
            )
            let type = try own.message(named: message)
            let fields = try ProtobufMapping(types: own.types).messageFields(
                Datum(encoding: value), as: type)
            return try selected.encode(fields, as: selected.message(named: type.fullName))
        } deserialize: { record, reader in
            let (written, fields) = try requireProtobufSchema(record.schema).decodeMessage(
                payload: record.payload)
            let own = try requireProtobufSchema(reader ?? record.schema)
            var mapping = ProtobufMapping(types: own.types, payloadSize: record.payload.count)
            return try DatumDecoder(
                mapping.makeDatum(fields, as: own.message(named: written.fullName))
            )
            .decode(Value.self)
        }
    }
}

extension ProtobufSchema {
    /// Returns the message with a full name, or the first message if `name` is nil.
    fileprivate func message(named name: String?) throws(PayloadError) -> ProtobufMessage {
        guard let message = name.map(types.message(named:)) ?? messages.first else {
            throw PayloadError(
                "The Protobuf schema declares no message\(name.map { " " + $0 } ?? "").")
        }
        return message
    }
}
