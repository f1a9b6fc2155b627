internal import ConnectAPI
internal import TextFormats

extension [JSONValue.Member] {
    mutating func add(_ name: String, _ value: JSONValue?) {
        if let value { append(JSONValue.Member(name: name, value: value)) }
    }

    mutating func add(_ name: String, text: String?) { add(name, text.map(JSONValue.string)) }

    mutating func add(_ name: String, integer: (some BinaryInteger)?) {
        add(name, integer.map { .integer($0) })
    }

    mutating func add(parameters: [Schema.Parameter]) {
        guard !parameters.isEmpty else { return }
        add(
            "connect.parameters",
            .object(parameters.map { .init(name: $0.name, value: .string($0.value)) }))
    }
}

extension JSONValue {
    /// Creates a JSON number. As in Java, NaN and the infinities become strings.
    init(numberText text: String) {
        self = JSONNumber(text: text).map(Self.number) ?? .string(text)
    }

    /// An estimate of the cost of converting this JSON value, which counts towards the schema expansion limit.
    var weight: Int {
        switch self {
        case .array(let elements): elements.reduce(1) { $0 + $1.weight }
        case .object(let members):
            members.reduce(1) { $0 + $1.name.utf8.count / 64 + $1.value.weight }
        case .string(let text): 1 + text.utf8.count / 64
        case .number(let number): 1 + number.text.utf8.count / 64
        case .null, .bool: 1
        }
    }
}

extension SchemaBuilder {
    /// Applies the annotations `connect.version` and `connect.parameters` of a registered schema.
    mutating func apply(annotations: JSONValue) {
        version = annotations["connect.version"]?.number.flatMap { Int32($0.text) } ?? version
        mergeParameters(
            (annotations["connect.parameters"]?.members ?? []).compactMap { member in
                member.value.string.map { Schema.Parameter(member.name, $0) }
            })
    }

    /// Adds or replaces several schema parameters, in time that is linear in their number.
    mutating func mergeParameters(_ added: [Schema.Parameter]) {
        var positions = Dictionary(zip(parameters.map(\.name), 0...)) { first, _ in first }
        for parameter in added {
            if let position = positions[parameter.name] {
                parameters[position] = parameter
            } else {
                positions[parameter.name] = parameters.count
                parameters.append(parameter)
            }
        }
    }
}
