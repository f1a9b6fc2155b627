internal import Bytes
internal import HTTP
internal import Model
internal import Synchronization
internal import TextFormats

/// The query parameters of a GET request, or the members of a JSON object in a POST request.
///
/// Each accessor validates the type and range, and throws `invalid_request` with the parameter's name.
struct Parameters: Sendable {
    /// The maximum length of a name in bytes, which is the maximum length of a string in the Kafka protocol.
    private static let nameBytesMax = Int(Int16.max)

    private final class ReadParameterNames: Sendable {
        let names = Mutex<[String]>([])
    }

    let values: JSONValue
    private let read = ReadParameterNames()

    /// The names of the parameters that the accessors have looked up, in order.
    var namesRead: [String] { read.names.withLock { $0 } }

    init(_ request: HTTPRequest) throws(APIError) {
        guard request.method == "POST" else {
            let given = request.query.filter { !$0.value.isEmpty }
            values = object(entries: given.map { ($0.name, $0.value) })
            return
        }
        guard let text = request.body.utf8 else {
            throw APIError(.invalidRequest, "The request body is not UTF-8.")
        }
        do {
            let options = JSONValue.ParseOptions(depthMax: 8, allowsDuplicateNames: false)
            values = try JSONValue(parsing: text, options: options)
        } catch {
            throw APIError(.invalidRequest, "The request body is \(error).")
        }
        guard values.members != nil else {
            throw APIError(.invalidRequest, "The request body must be a JSON object.")
        }
    }

    private init(values: JSONValue) { self.values = values }

    func invalidValueError(_ name: String, _ requirement: String) -> APIError {
        APIError(.invalidRequest, "The parameter \(name) must be \(requirement).")
    }

    private func lookUpParameter(_ name: String) -> JSONValue? {
        read.names.withLock { if !$0.contains(name) { $0.append(name) } }
        return values[name].flatMap { $0 == .null ? nil : $0 }
    }

    private func requirePresent<T>(_ name: String, _ value: T?) throws(APIError) -> T {
        guard let value else {
            throw APIError(.invalidRequest, "The parameter \(name) is missing.")
        }
        return value
    }

    func optionalText(_ name: String, bytesMax: Int = .max) throws(APIError) -> String? {
        guard let value = lookUpParameter(name) else { return nil }
        guard let text = value.string else { throw invalidValueError(name, "a string") }
        guard text.utf8.count <= bytesMax else {
            throw invalidValueError(name, "at most \(bytesMax) bytes long")
        }
        return text
    }

    func optionalName(_ name: String) throws(APIError) -> Identifier? {
        try optionalText(name, bytesMax: Self.nameBytesMax).map { Identifier($0) }
    }

    func name(_ name: String) throws(APIError) -> Identifier {
        try requirePresent(name, optionalName(name))
    }

    func text(_ name: String) throws(APIError) -> String { try self.name(name).text }

    func optionalInteger(_ name: String, in range: ClosedRange<Int64>) throws(APIError) -> Int64? {
        guard let value = lookUpParameter(name) else { return nil }
        return try parseInteger(value, named: name, in: range)
    }

    func integer(_ name: String, in range: ClosedRange<Int64>) throws(APIError) -> Int64 {
        try requirePresent(name, optionalInteger(name, in: range))
    }

    /// Returns a partition number, a node ID or another non-negative 32-bit number.
    func optionalNonNegativeInt32(_ name: String) throws(APIError) -> Int32? {
        try optionalInteger(name, in: 0...Int64(Int32.max)).map { Int32($0) }
    }

    func nonNegativeInt32(_ name: String) throws(APIError) -> Int32 {
        try requirePresent(name, optionalNonNegativeInt32(name))
    }

    func nonNegativeInt32Array(_ name: String) throws(APIError) -> [Int32] {
        try arrayElements(name).map { element throws(APIError) in
            Int32(try parseInteger(element, named: name, in: 0...Int64(Int32.max)))
        }
    }

    /// Returns the partition that the members `topic` and `partition` name.
    func partition() throws(APIError) -> TopicPartition {
        TopicPartition(try name("topic"), try nonNegativeInt32("partition"))
    }

    /// Returns the entry of `choices` that the parameter names, or `fallback` if the parameter is absent.
    func choice<T>(
        _ name: String, _ choices: KeyValuePairs<String, T>, default fallback: T? = nil
    ) throws(APIError) -> T {
        guard let text = try optionalText(name) else { return try requirePresent(name, fallback) }
        guard let choice = choices.first(where: { $0.key == text }) else {
            throw invalidValueError(name, "one of \(choices.map(\.key).joined(separator: ", "))")
        }
        return choice.value
    }

    /// Returns the objects of an array. An absent array is empty.
    func objectArray(_ name: String) throws(APIError) -> [Parameters] {
        try arrayElements(name).map(Parameters.init)
    }

    /// Returns the members of an object parameter, with numbers and Booleans as strings. An absent object is empty.
    func objectMembers(_ name: String) throws(APIError) -> [(name: String, value: String?)] {
        guard let value = lookUpParameter(name) else { return [] }
        guard let members = value.members else { throw invalidValueError(name, "an object") }
        return members.map {
            ($0.name, $0.value == .null ? nil : $0.value.string ?? $0.value.text())
        }
    }

    private func arrayElements(_ name: String) throws(APIError) -> [JSONValue] {
        guard let value = lookUpParameter(name) else { return [] }
        guard let elements = value.array else { throw invalidValueError(name, "an array") }
        return elements
    }

    private func parseInteger(
        _ value: JSONValue, named name: String, in range: ClosedRange<Int64>
    ) throws(APIError) -> Int64 {
        guard let number = value.number?.int64 ?? value.string.flatMap({ Int64($0) }),
            range.contains(number)
        else {
            throw invalidValueError(
                name, "an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}
