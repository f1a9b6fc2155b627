internal import Serialization

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A `Decoder` that reads a `Datum`.
struct DatumDecoder: TreeDecoder {
    private let datum: Datum
    /// The names of the union branch that contains `datum`, if any.
    private let branchNames: [String]
    /// The date that `datum` represents according to its schema, if any.
    private let date: Date?
    let codingPath: [any CodingKey]

    init(_ datum: Datum, codingPath: [any CodingKey] = []) {
        let contents: Datum
        (branchNames, contents) =
            if case .branch(let names, let inner) = datum { (names, inner) } else { ([], datum) }
        if case .dated(let date, let other) = contents {
            (self.date, self.datum) = (date, other)
        } else {
            (date, self.datum) = (nil, contents)
        }
        self.codingPath = codingPath
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        let members: [String: Datum]? =
            switch datum {
            case .object(let members), .either(_, other: .object(let members)): members
            default: nil
            }
        // An enum with associated values has a coding key for the branch, but accepts no arbitrary key. A dictionary
        // accepts every key, including the empty string.
        if let name = branchNames.first(where: { Key(stringValue: $0) != nil }),
            Key(stringValue: "") == nil,
            members?.keys.contains(where: { Key(stringValue: $0) != nil }) != true
        {
            let contents = date.map { Datum.dated($0, other: datum) } ?? datum
            return container(members: [name: .object(["_0": contents])])
        }
        guard let members else { throw mismatch([String: Any].self) }
        return container(members: members)
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        if case .array(let elements) = datum { return container(elements: elements) }
        guard let bytes else { throw mismatch([Any].self) }
        return container(elements: bytes.map { .integer(Int128($0)) })
    }

    private var bytes: [UInt8]? {
        if case .either(_, let other) = datum { other.bytes } else { datum.bytes }
    }

    func decodeNil() -> Bool { if case .null = datum { true } else { false } }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        var scalar: Any?
        if type == String.self {
            scalar = datum.text
        } else if type == Bool.self {
            if case .bool(let flag) = datum { scalar = flag }
        } else if type == Double.self {
            scalar = datum.double
        } else if type == Float.self {
            scalar = datum.double.map { Float($0) }
        } else if type == [UInt8].self {
            scalar = bytes
        } else if type == Data.self {
            scalar = bytes.map { Data($0) }
        } else if type == Date.self {
            scalar = date ?? datum.text.flatMap { Date(rfc3339: $0) }
        } else if type == Decimal.self {
            scalar = datum.text.flatMap { Decimal(number: $0) }
        } else if type == UUID.self {
            scalar =
                datum.text.flatMap { UUID(uuidString: $0) }
                ?? datum.bytes.flatMap { UUID(bytes: $0) }
        } else if type == URL.self {
            scalar = datum.text.flatMap { URL(string: $0) }
        } else if let integerType = type as? any FixedWidthInteger.Type {
            scalar = decodeInteger(integerType)
        } else {
            return try Value(from: self)
        }
        guard let scalar, let value = scalar as? Value else { throw mismatch(type) }
        return value
    }

    private func decodeInteger<Integer: FixedWidthInteger>(_ type: Integer.Type) -> Any? {
        datum.integer(as: type).map { $0 as Any }
    }
}
