internal import Bytes
internal import CProtobuf

/// A compiler that parses and links a schema and its imports with libprotobuf.
// SAFETY: this object owns the pointer from `init` to `deinit`.
@safe final class ProtobufCompiler {
    /// The maximum size in bytes of a schema together with its references.
    static let sizeMax = 4 << 20

    /// The types of all files that have been compiled.
    private(set) var types = ProtobufTypes()
    private let handle: OpaquePointer
    private var remainingSize = sizeMax
    private var compiledNames: Set<String> = []

    init() { unsafe handle = cprotobuf_make() }

    deinit { unsafe cprotobuf_free(handle) }

    /// Compiles a reference. A name that has been compiled before is skipped.
    func addReference(_ reference: ResolvedReference) throws(SchemaError) {
        guard !compiledNames.contains(reference.name) else { return }
        do {
            _ = try compile(reference.text, name: reference.name)
        } catch {
            throw SchemaError("In the reference \"\(reference.name)\", \(error)")
        }
    }

    /// Compiles .proto text, or a `FileDescriptorProto` in Base64. Returns the file and its encoded descriptor.
    func compile(_ text: String, name: String) throws(SchemaError) -> (
        file: ProtobufFile, descriptor: [UInt8]
    ) {
        remainingSize -= text.utf8.count
        guard remainingSize >= 0 else {
            throw SchemaError("the schema and its references are larger than \(Self.sizeMax) bytes")
        }
        // A .proto text with a definition contains a space or a brace, so it cannot be mistaken for Base64.
        if !text.isEmpty, let descriptor = SharedBytes(base64: text)?.array {
            try addBuiltInImports(of: descriptor)
            return try linkFile(try callLibprotobuf(.decompile, descriptor), name: name)
        }
        let isEdition = text.drop(while: \.isWhitespace).hasPrefix("edition")
        guard !isEdition else {
            throw SchemaError("Protobuf editions are not supported. Use proto2 or proto3.")
        }
        // Escape NUL bytes, because Confluent's Java library leaves them unescaped and libprotobuf rejects them.
        var bytes = Array(text.utf8)
        if bytes.contains(0) { bytes = bytes.flatMap { $0 == 0 ? Array(#"\000"#.utf8) : [$0] } }
        return try linkFile(try callLibprotobuf(.parse, bytes), name: name)
    }

    private func linkFile(_ parsed: [UInt8], name: String) throws(SchemaError) -> (
        ProtobufFile, [UInt8]
    ) {
        compiledNames.insert(name)
        try addBuiltInImports(of: parsed)
        let linked = try callLibprotobuf(.link, parsed, name: name)
        try SchemaCancellation.throwIfCancelled()
        let file = ProtobufFile(
            DescriptorPair(
                parsed: DescriptorProto(parsed[...]), linked: DescriptorProto(linked[...])))
        types.add(file)
        return (file, linked)
    }

    private func addBuiltInImports(of descriptor: [UInt8]) throws(SchemaError) {
        // Limit the combining marks again here, because the JSON parser cannot see escaped or Base64-encoded strings.
        var budget = UnicodeNormalizationBudget()
        guard budget.charge(String(decoding: descriptor, as: UTF8.self)) else {
            throw SchemaError("the strings in the .proto file have too many combining marks")
        }
        for name in DescriptorProto(descriptor[...]).stringFields(3)
        where !compiledNames.contains(name) {
            if let text = BuiltInProtoFiles.text(of: name) {
                _ = try compile(text, name: name)
            } else if name.hasPrefix("google/protobuf/"),
                case .success(let file) = resultOfLibprotobufCall(.wellKnown, [], name: name)
            {
                _ = try linkFile(file, name: name)
            }
        }
    }

    private func callLibprotobuf(_ step: CProtobufStep, _ input: [UInt8], name: String = "")
        throws(SchemaError)
        -> [UInt8]
    {
        try SchemaCancellation.throwIfCancelled()
        return try resultOfLibprotobufCall(step, input, name: name).get()
    }

    private func resultOfLibprotobufCall(_ step: CProtobufStep, _ input: [UInt8], name: String)
        -> Result<
            [UInt8], SchemaError
        >
    {
        // SAFETY: the call reads `input.count` bytes. Its output is copied before the next call.
        let succeeded = unsafe cprotobuf_run(handle, step, name, input, input.count) == 1
        var count = 0
        let start = unsafe cprotobuf_output(handle, &count)
        let output = unsafe [UInt8](UnsafeBufferPointer(start: start, count: count))
        return succeeded
            ? .success(output)
            : .failure(SchemaError(String(decoding: output.prefix(1_000), as: UTF8.self)))
    }
}
