internal import Serialization

struct DatumDecoder: TreeDecoder {
    private let datum: Datum
    /// The names of the union branch that contains `datum`, if any.
    private let branchNames: [String]
    let codingPath: [any CodingKey]

    init(_ datum: Datum, codingPath: [any CodingKey] = []) {
        (branchNames, self.datum) =
            if case .branch(let names, let inner) = datum { (names, inner) } else { ([], datum) }
        self.codingPath = codingPath
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        let members: [String: Datum]? =
            if case .object(let members) = datum { members } else { nil }
        // An enum with associated values has a coding key for the branch, but accepts no arbitrary key. A dictionary
        // accepts every key, including the empty string.
        if let name = branchNames.first(where: { Key(stringValue: $0) != nil }),
            Key(stringValue: "") == nil,
            members?.keys.contains(where: { Key(stringValue: $0) != nil }) != true
        {
            return container(members: [name: .object(["_0": datum])])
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
            if case .string(let text) = datum { scalar = text }
            if case .either(let text, _) = datum { scalar = text }
        } else if type == Bool.self {
            if case .bool(let flag) = datum { scalar = flag }
        } else if type == Double.self {
            scalar = datum.double
        } else if type == Float.self {
            scalar = datum.double.map { Float($0) }
        } else if type == [UInt8].self {
            scalar = bytes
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
