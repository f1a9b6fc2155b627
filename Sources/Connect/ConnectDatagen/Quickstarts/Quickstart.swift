internal import TextFormats

/// A built-in schema of the Datagen source. Its record name, field names, types and key field are those of Confluent's
/// quickstart with the same name, so that tutorials work unchanged. The generated values are different.
struct Quickstart: Sendable {
    static let all = webQuickstarts + retailQuickstarts + businessQuickstarts + deviceQuickstarts

    let name: String
    let keyField: String
    /// The name under which `schema.filename` finds the schema.
    let fileName: String
    let schemaText: String

    /// - Parameter file: The file name without its extension, if it differs from `name`.
    init(_ name: String, key keyField: String, file: String? = nil, _ type: AnnotatedAvroType) {
        (self.name, self.keyField, fileName) = (name, keyField, (file ?? name) + ".avro")
        schemaText = type.json.text()
    }
}

/// An Avro type with its `arg.properties`, from which the schemas of the quickstarts are composed.
struct AnnotatedAvroType: Sendable {
    let json: JSONValue

    private init(json: JSONValue) { self.json = json }

    private init(_ type: String, _ annotations: JSONValue) {
        json = JSONValue(fields: ["type": .string(type), "arg.properties": annotations])
    }

    func adding(_ attributes: JSONValue) -> Self { Self(json: json.merging(attributes)) }

    static func record(_ fullName: String, _ fields: KeyValuePairs<String, AnnotatedAvroType>)
        -> Self
    {
        let list = fields.map {
            JSONValue(fields: ["name": .string($0.key), "type": $0.value.json])
        }
        return Self(
            json: JSONValue(fields: [
                "type": .string("record"), "name": .string(fullName), "fields": .array(list),
            ]))
    }

    /// Returns a record type for which the generator picks one whole row from `rows`, so that related fields match.
    static func table(
        _ fullName: String, columns: KeyValuePairs<String, String>, rows: [[any JSONConvertible]]
    ) -> Self {
        let fields = columns.map { name, type -> JSONValue in ["name": name, "type": type] }
        let options = rows.map { row in
            JSONValue(entries: zip(columns, row).map { ($0.key, $1.jsonValue) })
        }
        return Self("record", ["options": options]).adding(["name": fullName, "fields": fields])
    }

    static func array(of element: AnnotatedAvroType, count: Range<Int>) -> Self {
        Self("array", ["length": rangeAnnotation(count)]).adding(["items": element.json])
    }

    static func map(options: [JSONValue]) -> Self {
        Self("map", ["options": options]).adding(["values": "string"])
    }

    static func int(_ range: Range<Int>) -> Self { Self("int", ["range": rangeAnnotation(range)]) }
    static func long(_ range: Range<Int>) -> Self {
        Self("long", ["range": rangeAnnotation(range)])
    }
    static func double(_ range: Range<Double>) -> Self {
        Self("double", ["range": rangeAnnotation(range)])
    }

    static func decimal(_ range: Range<Int>, precision: Int, scale: Int) -> Self {
        Self("bytes", ["range": rangeAnnotation(range)]).adding([
            "logicalType": "decimal", "precision": precision, "scale": scale,
        ])
    }

    /// Returns a type whose values count up. `type` is the name of a numeric type, or `string`.
    static func counter(_ type: String, from start: Int, step: Int = 1) -> Self {
        let iteration: JSONValue = ["start": start, "step": step]
        return Self(type, ["iteration": iteration])
    }

    static func matching(_ regex: String) -> Self { Self("string", ["regex": regex]) }
    static func oneOf(_ options: String...) -> Self { Self("string", ["options": options]) }

    private static func rangeAnnotation(_ range: Range<some JSONConvertible>) -> JSONValue {
        ["min": range.lowerBound, "max": range.upperBound]
    }
}

/// The types that several quickstarts share. All names are invented, and all addresses are reserved for documentation.
extension AnnotatedAvroType {
    /// 2025-01-01T00:00:00Z in milliseconds since the Unix epoch.
    static let firstMillisecond = 1_735_689_600_000

    private static let firstNames =
        "(Amara|Bruno|Chiyo|Dara|Emeka|Freya|Goran|Hana|Ines|Jonas|Kiran|Leila|Mateo|Noor)"
    private static let lastNames =
        "(Alder|Birch|Cedar|Elm|Fern|Hazel|Juniper|Larch|Maple|Olive|Rowan|Sorrel|Willow)"

    static let firstName = matching(firstNames)
    static let lastName = matching(lastNames)
    static let fullName = matching("\(firstNames) \(lastNames)")
    static let email = matching(#"[a-z]{4,8}[1-9][0-9]@example\.(com|org|net)"#)
    static let gender = oneOf("female", "male", "other")
    static let ipAddress = matching(#"(192\.0\.2|198\.51\.100|203\.0\.113)\.[1-3][0-9]"#)
    static let userID = matching("User_[1-9]")
    /// An instant in 2025, as a plain number of milliseconds.
    static let epochMilliseconds = long(firstMillisecond..<firstMillisecond + 365 * 86_400_000)
    /// A day in 2025.
    static let date = int(20_089..<20_454).adding(["logicalType": "date"])
    static let randomTimestamp = epochMilliseconds.adding(["logicalType": "timestamp-millis"])
    static let risingTimestamp = counter("long", from: firstMillisecond, step: 60_000).adding([
        "logicalType": "timestamp-millis"
    ])
}
