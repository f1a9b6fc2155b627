internal import Bytes

/// A value in Thrift's compact protocol, in which Parquet stores page headers and the footer.
enum ThriftValue {
    case bool(Bool)
    case i32(Int)
    case i64(Int)
    case binary([UInt8])
    /// A list of integers, binary values or structs. All elements have the same type.
    case list([ThriftValue])
    /// The fields of a struct by ascending ID. A nil field is omitted.
    case fields(KeyValuePairs<Int, ThriftValue?>)
    case encodedStruct([UInt8])

    static var emptyStruct: Self { .fields([:]) }

    static func string(_ text: String) -> Self { .binary(Array(text.utf8)) }

    /// The value's encoding, without a field header.
    var encoded: [UInt8] {
        var writer = ByteWriter()
        write(to: &writer)
        return writer.finish().array
    }

    /// The type code that a field header or a list header stores. For a Boolean field, the code also encodes the value.
    private var typeCode: UInt8 {
        switch self {
        case .bool(let flag): flag ? 1 : 2
        case .i32: 5
        case .i64: 6
        case .binary: 8
        case .list: 9
        case .fields, .encodedStruct: 12
        }
    }

    private func write(to writer: inout ByteWriter) {
        switch self {
        case .bool: break
        case .i32(let number): writer.varint(Int32(number))
        case .i64(let number): writer.varlong(Int64(number))
        case .binary(let bytes):
            writer.unsignedVarlong(UInt64(bytes.count))
            writer.bytes(bytes)
        case .list(let elements):
            // The only list that can be empty in a Parquet file is a list of structs.
            let elementType = (elements.first ?? .emptyStruct).typeCode
            writer.integer(UInt8(min(elements.count, 15)) << 4 | elementType)
            if elements.count >= 15 { writer.unsignedVarlong(UInt64(elements.count)) }
            for element in elements { element.write(to: &writer) }
        case .fields(let fields):
            var previousID = 0
            for case (let id, let value?) in fields {
                precondition(
                    (1...15).contains(id - previousID),
                    "Thrift field IDs must increase in steps of 1 to 15.")
                writer.integer(UInt8(id - previousID) << 4 | value.typeCode)
                value.write(to: &writer)
                previousID = id
            }
            writer.integer(UInt8(0))
        case .encodedStruct(let bytes): writer.bytes(bytes)
        }
    }
}
