internal import Model
internal import TextFormats

/// The members of a schema object. The accessors of this type check the type of a keyword's value, and return nil if
/// the keyword is absent.
struct SchemaKeywordReader {
    let location: String
    private let members: [Identifier: JSONValue]

    init(_ json: JSONValue, location: String) {
        self.location = location
        members = Dictionary((json.members ?? []).map { (Identifier($0.name), $0.value) }) {
            _, last in last
        }
    }

    subscript(keyword: String) -> JSONValue? { members[Identifier(keyword)] }

    func hasAny(of keywords: [String]) -> Bool { keywords.contains { self[$0] != nil } }

    func convertedValue<Value>(
        _ keyword: String, _ expected: String, _ convert: (JSONValue) -> Value?
    ) throws(SchemaError) -> Value? {
        guard let json = self[keyword] else { return nil }
        guard let value = convert(json) else {
            throw SchemaError(
                "\(location)/\(keyword): expected \(expected), but found \(json.text().prefix(80))")
        }
        return value
    }

    func stringValue(_ keyword: String) throws(SchemaError) -> String? {
        try convertedValue(keyword, "a string", \.string)
    }

    func objectMembers(_ keyword: String) throws(SchemaError) -> [JSONValue.Member] {
        try convertedValue(keyword, "an object", \.members) ?? []
    }

    func numericBound(_ keyword: String) throws(SchemaError) -> NumericBound? {
        try convertedValue(keyword, "a number") { $0.number.map(NumericBound.init) }
    }

    func nonNegativeInteger(_ keyword: String) throws(SchemaError) -> Int? {
        try convertedValue(keyword, "a non-negative integer") {
            $0.number?.uint64.map { Int(clamping: $0) }
        }
    }

    func declaredTypes() throws(SchemaError) -> [InstanceType]? {
        let names = InstanceType.allCases.map(\.rawValue).joined(separator: ", ")
        return try convertedValue("type", "one or more of \(names)") { json in
            let names = json.array ?? [json]
            var seen: Set<InstanceType> = []
            let types = names.compactMap { $0.string.flatMap(InstanceType.init) }
            return types.count == names.count ? types.filter { seen.insert($0).inserted } : nil
        }
    }

    static func stringElements(in json: JSONValue) -> [Identifier]? {
        let names = json.array?.compactMap { $0.string.map { Identifier($0) } }
        return names?.count == json.array?.count ? names : nil
    }
}
