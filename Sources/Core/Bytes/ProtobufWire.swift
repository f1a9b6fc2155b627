/// The reason why bytes are not in Protobuf's binary encoding.
package struct ProtobufWireError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// One field value of Protobuf's binary encoding, before the schema gives it a type.
package enum ProtobufWireValue {
    case varint(UInt64)
    case fixed64(UInt64)
    case bytes(ArraySlice<UInt8>)
    /// The encoded fields between the start tag and the end tag of a group.
    case group(ArraySlice<UInt8>)
    case fixed32(UInt32)
}

/// A reader of Protobuf's binary encoding. It checks every length against the remaining input.
package struct ProtobufWireReader {
    /// The maximum nesting of messages and groups.
    package static let depthMax = 64

    package private(set) var rest: ArraySlice<UInt8>

    package init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

    /// Returns the next field, or nil at the end of the input.
    package mutating func field() throws(ProtobufWireError) -> (
        number: Int32, value: ProtobufWireValue
    )? {
        guard !rest.isEmpty else { return nil }
        let tag = try varint()
        return (try Self.number(of: tag), try value(after: tag, depth: 0))
    }

    package mutating func varint() throws(ProtobufWireError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 70, by: 7) {
            guard let byte = rest.popFirst() else {
                throw ProtobufWireError("The data ends inside a number.")
            }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        throw ProtobufWireError("A number is longer than 10 bytes.")
    }

    package mutating func fixed(size: UInt64) throws(ProtobufWireError) -> UInt64 {
        try take(size).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func number(of tag: UInt64) throws(ProtobufWireError) -> Int32 {
        guard (1..<1 << 29).contains(tag >> 3) else {
            throw ProtobufWireError("\(tag >> 3) is not a valid field number.")
        }
        return Int32(tag >> 3)
    }

    private mutating func value(after tag: UInt64, depth: Int) throws(ProtobufWireError)
        -> ProtobufWireValue
    {
        switch tag & 7 {
        case 0: return .varint(try varint())
        case 1: return .fixed64(try fixed(size: 8))
        case 2: return .bytes(try take(try varint()))
        case 3: return .group(try group(endTag: tag + 1, depth: depth + 1))
        case 5: return .fixed32(UInt32(try fixed(size: 4)))
        default: throw ProtobufWireError("Field \(tag >> 3) has the invalid wire type \(tag & 7).")
        }
    }

    private mutating func group(endTag: UInt64, depth: Int) throws(ProtobufWireError) -> ArraySlice<
        UInt8
    > {
        guard depth <= Self.depthMax else {
            throw ProtobufWireError("Groups are nested more than \(Self.depthMax) levels deep.")
        }
        let start = rest
        while true {
            let length = start.count - rest.count
            let tag = try varint()
            if tag == endTag { return start.prefix(length) }
            _ = try Self.number(of: tag)
            _ = try value(after: tag, depth: depth)
        }
    }

    private mutating func take(_ count: UInt64) throws(ProtobufWireError) -> ArraySlice<UInt8> {
        guard count <= rest.count else {
            throw ProtobufWireError("A field has \(count) bytes, but only \(rest.count) remain.")
        }
        defer { rest = rest.dropFirst(Int(count)) }
        return rest.prefix(Int(count))
    }
}

/// A writer of Protobuf's binary encoding.
package struct ProtobufWireWriter {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package mutating func field(_ number: Int32, _ value: ProtobufWireValue) {
        let wireType: UInt64 =
            switch value {
            case .varint: 0
            case .fixed64: 1
            case .bytes: 2
            case .group: 3
            case .fixed32: 5
            }
        varint(UInt64(number) << 3 | wireType)
        untagged(value)
        if case .group = value { varint(UInt64(number) << 3 | 4) }
    }

    package mutating func untagged(_ value: ProtobufWireValue) {
        switch value {
        case .varint(let number): varint(number)
        case .fixed64(let bits):
            bytes += (0..<8).map { UInt8(truncatingIfNeeded: bits >> (8 * $0)) }
        case .fixed32(let bits):
            bytes += (0..<4).map { UInt8(truncatingIfNeeded: bits >> (8 * $0)) }
        case .group(let content): bytes += content
        case .bytes(let content):
            varint(UInt64(content.count))
            bytes += content
        }
    }

    package mutating func varint(_ value: UInt64) {
        var value = value
        while value >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: value) | 0x80)
            value >>= 7
        }
        bytes.append(UInt8(value))
    }
}

extension Int64 {
    /// Decodes the zig-zag encoding, which maps numbers near zero to small unsigned numbers.
    package init(zigZag bits: UInt64) { self = Int64(bits >> 1) ^ -Int64(bits & 1) }

    package var zigZag: UInt64 { UInt64(bitPattern: (self &<< 1) ^ (self >> 63)) }
}
