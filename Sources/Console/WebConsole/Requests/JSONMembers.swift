internal import HTTP
internal import TextFormats

/// The members of a JSON object, in order.
typealias JSONMembers = KeyValuePairs<String, any JSONConvertible>

/// Returns a JSON object with these members. Each member is converted to its representation for browsers.
func object(_ members: JSONMembers) -> JSONValue {
    .object(members.map { JSONValue.Member(name: $0, value: $1.browserValue) })
}

/// Returns a JSON object whose member names are known only at run time.
func object(entries: [(String, some JSONConvertible)]) -> JSONValue {
    .object(entries.map { JSONValue.Member(name: $0, value: $1.browserValue) })
}

extension JSONValue {
    func adding(_ more: JSONMembers) -> JSONValue {
        .object((members ?? []) + more.map { Member(name: $0, value: $1.browserValue) })
    }
}

extension HTTPResponse {
    init(json members: JSONMembers) { self.init(json: object(members)) }

    init(json value: some JSONConvertible) { self.init(jsonText: value.browserValue.text()) }

    init(jsonText: String) {
        self.init(status: 200, text: jsonText, contentType: "application/json; charset=utf-8")
    }
}
