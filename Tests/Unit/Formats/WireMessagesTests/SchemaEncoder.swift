import Bytes
import Model
import WireSchema

/// A generator of random encoded messages that works directly from a schema, without the generated code. The generated
/// decoders and encoders must round-trip its output byte for byte.
struct SchemaEncoder {
    let message: Message
    let version: Int16
    var generator: PRNG
    /// The probabilities, in percent, that a nullable field is null and that a tagged field is present.
    var nullPercent = 30
    var tagPercent = 50
    /// If true, all fields have their default values and no tagged fields are written.
    var isPlain = false

    private var isFlexible: Bool { message.isFlexible(version) }

    mutating func encode(to out: inout ByteWriter) { encode(message.fields, to: &out) }

    private mutating func encode(_ fields: [Field], to out: inout ByteWriter) {
        var tagged: [(UInt32, SharedBytes)] = []
        for field in fields where field.versions.contains(version) {
            guard let tag = field.tag, tag.versions.contains(version) else {
                encode(field, isTagged: false, to: &out)
                continue
            }
            if isPlain || generator.nextInt(100) >= tagPercent { continue }
            var body = ByteWriter()
            encode(field, isTagged: true, to: &body)
            var plain = self
            plain.isPlain = true
            var usual = ByteWriter()
            plain.encode(field, isTagged: true, to: &usual)
            let bytes = body.finish()
            // A tagged field with its default value is omitted from the section.
            if bytes != usual.finish() { tagged.append((tag.number, bytes)) }
        }
        guard isFlexible else { return }
        tagged.sort { $0.0 < $1.0 }
        if !isPlain, generator.nextInt(10) == 0 {
            tagged.append((UInt32(0x5000 + generator.nextInt(1_000_000)), [1, 2, 3]))
        }
        out.unsignedVarint(UInt32(tagged.count))
        for (tag, body) in tagged {
            out.unsignedVarint(tag)
            out.unsignedVarint(UInt32(body.count))
            out.bytes(body)
        }
    }

    private mutating func encode(_ field: Field, isTagged: Bool, to out: inout ByteWriter) {
        let isCompact = isFlexible && !field.isInflexible
        let mayBeNull = field.nullable?.contains(version) == true
        let isNull =
            mayBeNull
            && (isPlain ? field.defaultValue == .null : generator.nextInt(100) < nullPercent)
        if isNull { return null(field, isTagged: isTagged, isCompact: isCompact, to: &out) }
        switch field.type {
        case .array(let element):
            let count = isPlain ? 0 : generator.nextInt(4)
            length(count, isCompact: isCompact, isString: false, to: &out)
            for _ in 0..<count {
                value(element, field, isCompact: isCompact, to: &out)
            }
        case .structure where mayBeNull:
            if isTagged { out.unsignedVarint(1) } else { out.int8(1) }
            value(field.type, field, isCompact: isCompact, to: &out)
        default:
            value(field.type, field, isCompact: isCompact, to: &out)
        }
    }

    private func null(
        _ field: Field, isTagged: Bool, isCompact: Bool, to out: inout ByteWriter
    ) {
        switch field.type {
        case .structure: if isTagged { out.unsignedVarint(0) } else { out.int8(-1) }
        case .string, .identifier: length(-1, isCompact: isCompact, isString: true, to: &out)
        default: length(-1, isCompact: isCompact, isString: false, to: &out)
        }
    }

    private func length(
        _ length: Int, isCompact: Bool, isString: Bool, to out: inout ByteWriter
    ) {
        if isCompact {
            out.unsignedVarint(UInt32(length + 1))
        } else if isString {
            out.int16(Int16(length))
        } else {
            out.int32(Int32(length))
        }
    }

    private mutating func value(
        _ type: FieldType, _ field: Field, isCompact: Bool, to out: inout ByteWriter
    ) {
        switch type {
        case .bool:
            out.bool(isPlain ? field.defaultValue == .bool(true) : generator.nextInt(2) == 1)
        case .int8: out.int8(integer(field))
        case .int16: out.int16(integer(field))
        case .uint16: out.uint16(integer(field))
        case .int32: out.int32(integer(field))
        case .uint32: out.uint32(integer(field))
        case .int64: out.int64(integer(field))
        case .float64: out.float64(isPlain ? 0 : Double(generator.nextInt(1_000_000)) / 64 - 5)
        case .uuid:
            out.uint64(isPlain ? 0 : generator.next())
            out.uint64(isPlain ? 0 : generator.next())
        case .string, .identifier:
            let text =
                isPlain
                ? "" : ["", "a", "größe", String(repeating: "x", count: 130)][generator.nextInt(4)]
            length(text.utf8.count, isCompact: isCompact, isString: true, to: &out)
            out.utf8(text)
        case .bytes, .records:
            let count = isPlain ? 0 : [0, 1, 5, 200][generator.nextInt(4)]
            length(count, isCompact: isCompact, isString: false, to: &out)
            for _ in 0..<count { out.integer(UInt8(truncatingIfNeeded: generator.next())) }
        case .structure(let name):
            if message.embeds(name), let embedded = GeneratedMessageTypes.schemas[name] {
                out.bytes(GeneratedMessageTypes.random(embedded, 0, seed: generator.next()))
            } else {
                encode(message.structures.first { $0.name == name }?.fields ?? [], to: &out)
            }
        case .array:
            preconditionFailure("the grammar has no arrays of arrays")
        }
    }

    private mutating func integer<T: FixedWidthInteger>(_ field: Field) -> T {
        if isPlain {
            guard case .integer(let value) = field.defaultValue else { return 0 }
            return T(truncatingIfNeeded: value)
        }
        return [0, 1, T.min, T.max, T(truncatingIfNeeded: generator.next())][generator.nextInt(5)]
    }
}
