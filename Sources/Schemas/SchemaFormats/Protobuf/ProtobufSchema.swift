internal import Bytes
public import TextFormats

/// A .proto file with its imports.
///
/// A payload starts with the *message indexes*, which select one of the file's messages. The binary encoding of that
/// message follows.
public struct ProtobufSchema: ParsedSchema {
    /// The format, which is Protobuf.
    public static let type = SchemaType.protobuf

    /// The messages and enums of the file and of its imports.
    public let types: ProtobufTypes
    private let file: ProtobufFile
    private let descriptor: [UInt8]

    /// Parses .proto text in proto2 or proto3 syntax, or a `FileDescriptorProto` in Base64.
    ///
    /// - Throws: ``SchemaError`` if the text or a reference is invalid, or exceeds a limit.
    public init(parsing text: String, references: [ResolvedReference] = [], isNew: Bool = true)
        throws(SchemaError)
    {
        let compiler = ProtobufCompiler()
        for reference in references { try compiler.addReference(reference) }
        // Use the file name `default`, because clients that build a descriptor pool expect this name.
        let name = references.contains { $0.name == "default" } ? "default.proto" : "default"
        (file, descriptor) = try compiler.compile(text, name: name)
        types = compiler.types
    }

    /// The top-level messages in declaration order.
    public var messages: [ProtobufMessage] { file.messages }

    /// The full name of the file's first message, or of its first enum if the file declares no message.
    public var fullName: String? { file.messages.first?.fullName ?? file.enums.first?.fullName }

    /// The .proto text that the registry stores.
    public var canonicalText: String { printSchema(isNormalized: false, options: .canonical) }

    /// The .proto text that the registry stores if normalization is enabled.
    public var normalizedText: String { printSchema(isNormalized: true, options: .normalized) }

    /// Returns the text with which a look-up compares this schema to the versions of a subject.
    public func comparisonText(isNormalized: Bool) -> String {
        printSchema(isNormalized: isNormalized, options: .comparable)
    }

    private func printSchema(isNormalized: Bool, options form: OptionRewriter.Form) -> String {
        let rewriter = OptionRewriter(
            form: form, extensionNames: types.extensionNames, scope: file.package)
        return ProtobufPrinter(types: types, isNormalized: isNormalized, rewriter: rewriter).text(
            of: file)
    }

    /// Returns the `FileDescriptorProto` in Base64 for the format `serialized`, and nil for any other format.
    public func text(format: String) -> String? {
        format == "serialized" ? SharedBytes(descriptor).base64 : nil
    }

    /// Returns the differences that prevent this schema from reading data that was written with `writer`, and warnings.
    public func incompatibilities(reading writer: Self, policy: CompatibilityPolicy)
        -> [Incompatibility]
    {
        ProtobufCompatibility.findIncompatibilities(
            writer: (writer.file, writer.types), reader: (file, types))
    }

    // MARK: Payloads

    /// Returns the type of a payload's message, and the fields that have a value.
    ///
    /// - Throws: ``PayloadError`` if the payload is malformed, or if its message indexes select no message of this
    ///   file.
    public func decodeMessage(
        payload: ArraySlice<UInt8>
    ) throws(PayloadError) -> (message: ProtobufMessage, fields: ProtobufValue.Fields) {
        let (message, bytes) = try splitMessageIndexes(payload)
        var codec = ProtobufCodec(types: types, payloadSize: bytes.count)
        return (message, try codec.decode(bytes, as: message))
    }

    /// Returns the payload for a message that this file declares.
    ///
    /// - Throws: ``PayloadError`` if the file does not declare the message, or if a value does not match its field.
    public func encode(_ fields: ProtobufValue.Fields, as message: ProtobufMessage)
        throws(PayloadError) -> [UInt8]
    {
        guard let indexes = Self.messageIndexes(of: message.fullName, in: file.messages) else {
            throw PayloadError("The schema does not declare the message \(message.fullName).")
        }
        var writer = ProtobufWireWriter()
        // The index list `[0]`, which selects the file's first message, is abbreviated to a single zero.
        for number in indexes == [0] ? [0] : [indexes.count] + indexes {
            writer.varint(Int64(number).zigZag)
        }
        return writer.bytes
            + (try ProtobufCodec(types: types, payloadSize: 0).encode(fields, as: message))
    }

    /// Returns Protobuf's JSON mapping of a payload that was written with this schema.
    ///
    /// - Throws: ``PayloadError`` if the payload is malformed, or if its message indexes select no message of this
    ///   file.
    public func decode(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        try decode(payload: payload, displaysDecimals: false)
    }

    /// Decodes a payload. If `displaysDecimals` is true, a `confluent.type.Decimal` appears as a number.
    package func decode(payload: ArraySlice<UInt8>, displaysDecimals: Bool) throws(PayloadError)
        -> JSONValue
    {
        let (message, fields) = try decodeMessage(payload: payload)
        var printer = ProtobufJSONPrinter(
            codec: ProtobufCodec(types: types, payloadSize: payload.count))
        printer.displaysDecimals = displaysDecimals
        return try printer.printMessage(fields, as: message)
    }

    /// Returns the payload for the JSON mapping of the file's first message.
    ///
    /// - Throws: ``PayloadError`` if the file declares no message, or if the JSON does not match the message.
    public func encode(_ value: JSONValue) throws(PayloadError) -> [UInt8] {
        guard let first = file.messages.first else {
            throw PayloadError("The Protobuf schema declares no message.")
        }
        return try encode(json: value, as: first)
    }

    /// Returns the payload for the JSON mapping of a message that this file declares.
    ///
    /// - Throws: ``PayloadError`` if the file does not declare the message, or if a value does not match its field.
    public func encode(json: JSONValue, as message: ProtobufMessage) throws(PayloadError) -> [UInt8]
    {
        let parser = ProtobufJSONParser(codec: ProtobufCodec(types: types, payloadSize: 0))
        return try encode(try parser.parseMessage(json, as: message), as: message)
    }

    /// Checks that this schema can read a payload that was written with `writer`.
    ///
    /// - Throws: ``PayloadError`` if this schema does not declare the payload's message, or would reject or misread the
    ///   payload.
    public func checkReadable(payload: ArraySlice<UInt8>, writer: Self) throws(PayloadError) {
        let (written, bytes) = try writer.splitMessageIndexes(payload)
        guard let message = types.message(named: written.fullName) else {
            throw PayloadError(
                "The record is a \(written.fullName), which the reader's schema does not declare.")
        }
        var codec = ProtobufCodec(types: types, payloadSize: bytes.count)
        try ProtobufValuePreservationCheck(writerTypes: writer.types, readerTypes: types)
            .checkValuesArePreserved(
                try writer.decodeMessage(payload: payload).fields, as: written,
                with: try codec.decode(bytes, as: message), as: message)
    }

    private func splitMessageIndexes(_ payload: ArraySlice<UInt8>) throws(PayloadError) -> (
        ProtobufMessage, ArraySlice<UInt8>
    ) {
        var reader = ProtobufWireReader(payload)
        let count = Int64(zigZag: try reader.read { try $0.varint() })
        var (message, candidates) = (count == 0 ? file.messages.first : nil, file.messages)
        for _ in 0..<max(count, 0) {
            let index = Int64(zigZag: try reader.read { try $0.varint() })
            message = (0..<Int64(candidates.count)).contains(index) ? candidates[Int(index)] : nil
            guard let message else { break }
            candidates = message.messages.filter { !$0.isGenerated }
        }
        guard let message else {
            throw PayloadError(
                "The message indexes in the Protobuf payload do not select a message of the schema."
            )
        }
        return (message, reader.rest)
    }

    private static func messageIndexes(of fullName: String, in messages: [ProtobufMessage])
        -> [Int]?
    {
        for (index, message) in messages.lazy.filter({ !$0.isGenerated }).enumerated() {
            if message.fullName == fullName { return [index] }
            if let nested = messageIndexes(of: fullName, in: message.messages) {
                return [index] + nested
            }
        }
        return nil
    }
}
