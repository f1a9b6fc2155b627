internal import TextFormats

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A `Decoder` that reads a parsed `JSONValue`.
struct JSONTreeDecoder: TreeDecoder {
    struct Node {
        let json: JSONValue
        let options: SharedJSONOptions
        /// True if `json` is the name of a member that stands for a dictionary's key, which may be a number or a
        /// Boolean.
        var isMemberName = false
    }

    private let node: Node
    /// True while the decoder reads a dictionary, to whose keys the key strategy does not apply.
    private var isDictionary = false
    let codingPath: [any CodingKey]

    private var json: JSONValue { node.json }

    private var number: JSONNumber? {
        node.isMemberName ? json.string.flatMap { JSONNumber(text: $0) } : json.number
    }

    init(_ node: Node, codingPath: [any CodingKey] = []) {
        (self.node, self.codingPath) = (node, codingPath)
    }

    private func child(_ json: JSONValue, isMemberName: Bool = false) -> Node {
        Node(json: json, options: node.options, isMemberName: isMemberName)
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard let members = json.members else { throw mismatch([String: Any].self) }
        let keys = isDictionary ? .useDefaultKeys : node.options.value.keys
        let named = members.map { (keys.key(forMemberName: $0.name), child($0.value)) }
        // A conversion can lose information: `imageURL` is written as `image_url`, which is read as `imageUrl`.
        return container(members: Dictionary(named) { _, last in last }) { key in
            keys.key(forMemberName: keys.memberName(forKey: key))
        }
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        if isDictionary, let members = json.members {
            return container(
                elements: members.flatMap {
                    [child(.string($0.name), isMemberName: true), child($0.value)]
                })
        }
        guard let elements = json.array else { throw mismatch([Any].self) }
        return container(elements: elements.map { child($0) })
    }

    func decodeNil() -> Bool { json == .null }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let scalar: Any?
        if type == String.self {
            scalar = json.string
        } else if type == Bool.self {
            scalar = node.isMemberName ? json.string.flatMap { Bool($0) } : json.bool
        } else if type == Double.self {
            scalar = floatingPoint(Double.self)
        } else if type == Float.self {
            scalar = floatingPoint(Float.self)
        } else if type == Decimal.self {
            scalar = decimal()
        } else if type == Date.self {
            scalar = try date()
        } else if type == Data.self {
            scalar = try data()
        } else if type == URL.self {
            scalar = json.string.flatMap { URL(string: $0) }
        } else if let integerType = type as? any FixedWidthInteger.Type {
            scalar = integer(integerType)
        } else {
            var decoder = self
            decoder.isDictionary = type is any AnyDictionaryType.Type
            return try Value(from: decoder)
        }
        guard let scalar, let value = scalar as? Value else { throw mismatch(type) }
        return value
    }

    private func integer<Integer: FixedWidthInteger>(_ type: Integer.Type) -> Any? {
        guard let number else { return nil }
        // If the text is not a plain integer, `int64` also accepts forms such as `1.0` and `1e3`.
        if let value = Integer(number.text) { return value }
        if let value = number.int64.flatMap({ Integer(exactly: $0) }) { return value }
        return nil
    }

    private func floatingPoint<Number: BinaryFloatingPoint & LosslessStringConvertible>(
        _ type: Number.Type
    ) -> Number? {
        if let number { return Number(number.text).flatMap { $0.isFinite ? $0 : nil } }
        guard
            case .convertToString(let positive, let negative, let nan) = node.options.value
                .nonConformingFloats
        else { return nil }
        switch json.string {
        case positive: return Number.infinity
        case negative: return -Number.infinity
        case nan: return Number.nan
        default: return nil
        }
    }

    /// Reads a number, or a string that contains a number. Many programs quote decimals to protect their precision.
    private func decimal() -> Decimal? {
        if floatingPoint(Double.self)?.isNaN == true { return .nan }
        return (json.number?.text ?? json.string).flatMap { Decimal(number: $0) }
    }

    private func date() throws -> Date {
        switch node.options.value.dates {
        case .iso8601:
            if let date = json.string.flatMap({ Date(rfc3339: $0) }) { return date }
            throw mismatch(
                Date.self,
                remedy: "Set JSONOptions.dates unless dates have the form 2026-11-21T09:00:00Z.")
        case .millisecondsSince1970:
            return Date(timeIntervalSince1970: try decode(Double.self) / 1_000)
        case .secondsSince1970: return Date(timeIntervalSince1970: try decode(Double.self))
        case .deferredToDate: return try Date(from: self)
        case .custom(_, let decode): return try decode(self)
        }
    }

    private func data() throws -> Data? {
        switch node.options.value.data {
        case .base64: json.string.flatMap { Data(base64Encoded: $0) }
        case .deferredToData: try Data(from: self)
        case .custom(_, let decode): try decode(self)
        }
    }
}
