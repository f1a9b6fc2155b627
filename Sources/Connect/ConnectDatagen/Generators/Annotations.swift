internal import ConnectAPI
internal import TextFormats

/// The annotations in the `arg.properties` of one Avro type. Reading an annotation removes it, so any annotation that
/// remains after compilation was unused.
struct TypeAnnotations {
    static let propertyName = "arg.properties"

    private(set) var remaining: [String: JSONValue] = [:]

    init(_ json: JSONValue?) throws(InvalidValue) {
        guard let json else { return }
        guard let members = json.members else {
            throw InvalidValue("The annotations must be a JSON object.")
        }
        for member in members { remaining[member.name] = member.value }
    }

    mutating func take(_ name: String) -> JSONValue? { remaining.removeValue(forKey: name) }

    mutating func takeString(_ name: String) throws(InvalidValue) -> String? {
        guard let json = take(name) else { return nil }
        guard let text = json.string else {
            throw InvalidValue("The annotation \(name) must be a string.")
        }
        return text
    }

    /// Returns the range of the annotation `range`, whose `max` is exclusive.
    mutating func takeRange<Number: Comparable>(
        in limits: ClosedRange<Number>, convert: (JSONNumber) -> Number?
    ) throws(InvalidValue) -> Range<Number>? {
        guard let json = take("range") else { return nil }
        let bounds = try json.parseNumberMembers(
            named: ["min", "max"], of: "range", in: limits, convert: convert)
        let (lowest, end) = (bounds["min"] ?? limits.lowerBound, bounds["max"] ?? limits.upperBound)
        guard lowest < end else {
            throw InvalidValue("In the annotation range, min must be less than max.")
        }
        return lowest..<end
    }

    /// Returns the lengths that the annotation `length` allows. The annotation is a number, or an object whose `max`
    /// is exclusive.
    mutating func takeLengths() throws(InvalidValue) -> ClosedRange<Int>? {
        guard let json = take("length") else { return nil }
        let bounds = try (json.number == nil ? json : JSONValue(fields: ["min": json]))
            .parseNumberMembers(
                named: ["min", "max"], of: "length", in: 0...RegexPattern.costMax,
                convert: { $0.int64.map(Int.init) })
        let shortest = bounds["min"] ?? 0
        let end = bounds["max"] ?? shortest + (json.number == nil ? Self.defaultLengthSpan : 1)
        guard shortest < end else {
            throw InvalidValue("In the annotation length, min must be less than max.")
        }
        return shortest...(end - 1)
    }

    /// If a schema's `length` annotation has no `max`, the generator chooses among this many lengths from `min` upward.
    private static let defaultLengthSpan = 16
}
