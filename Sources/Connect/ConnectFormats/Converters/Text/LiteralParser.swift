internal import Bytes
public import ConnectAPI
internal import TimeFormats

extension SchemaAndValue {
    /// Infers the type of a text, like Kafka's `Values.parseString`. Text that is not a literal becomes a string.
    ///
    /// A whole number takes the narrowest integer type. An array or a map has a schema only if its elements have a
    /// common schema.
    public init(inferringFrom text: String) {
        var parser = LiteralParser(text)
        self = parser.parseWholeText() ?? SchemaAndValue(.string, .string(text))
    }
}

/// The parser of the literals that `Value.literalText` writes. Its methods return nil if the text is not a literal.
private struct LiteralParser {
    private static let depthMax = 32
    /// The maximum length of a number in characters, which bounds the time that parsing a header can take.
    private static let numberLengthMax = 1_000
    /// The numeric types in the order in which they widen.
    private static let numbers: [Schema] = [.int8, .int16, .int32, .int64, .float32, .float64]
    /// The patterns of date and time literals, in which 0 stands for any digit.
    private static let (dateShape, timeShape) = ("0000-00-00", "00:00:00.000Z")
    private static let timestampShape = "\(dateShape)T\(timeShape)"

    private var rest: ArraySlice<UInt8>
    private var budget = UnicodeNormalizationBudget()

    init(_ text: String) { rest = Array(text.utf8)[...] }

    mutating func parseWholeText() -> SchemaAndValue? {
        guard !consume("\""), let result = parseValue(depth: 1) else { return nil }
        return rest.allSatisfy { $0 <= 0x20 } ? result : nil
    }

    private mutating func consume(_ delimiter: Unicode.Scalar) -> Bool {
        rest = rest.drop { $0 <= 0x20 }
        guard rest.first == UInt8(ascii: delimiter) else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func parseValue(depth: Int) -> SchemaAndValue? {
        guard depth <= Self.depthMax else { return nil }
        if consume("\"") { return parseQuotedString() }
        if consume("[") { return parseArray(depth: depth) }
        if consume("{") { return parseMap(depth: depth) }
        if let temporal = Self.parseDateOrTime(startOf: &rest) { return temporal }
        let token = rest.prefix(Self.numberLengthMax).prefix {
            $0 > 0x20 && !",:]}".utf8.contains($0)
        }
        rest.removeFirst(token.count)
        switch String(decoding: token, as: UTF8.self) {
        case "null": return .null
        case "true": return SchemaAndValue(.boolean, .boolean(true))
        case "false": return SchemaAndValue(.boolean, .boolean(false))
        case let text: return token.first == UInt8(ascii: ".") ? nil : Self.parseNumber(text)
        }
    }

    private mutating func parseQuotedString() -> SchemaAndValue? {
        var contents: ArraySlice<UInt8> = []
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\"") {
                let text = String(decoding: contents, as: UTF8.self)
                if let temporal = Self.parseDateOrTime(startOf: &contents), contents.isEmpty {
                    return temporal
                }
                return budget.charge(text) ? SchemaAndValue(.string, .string(text)) : nil
            }
            let isEscape =
                byte == UInt8(ascii: "\\") && rest.first.map("\\\"".utf8.contains) == true
            contents.append(isEscape ? rest.removeFirst() : byte)
        }
        return nil
    }

    private mutating func parseArray(depth: Int) -> SchemaAndValue? {
        var elements: [SchemaAndValue] = []
        while !consume("]") {
            guard elements.isEmpty || consume(","), let element = parseValue(depth: depth + 1)
            else {
                return nil
            }
            elements.append(element)
        }
        guard let (schema, values) = Self.convertToCommonSchema(elements) else { return nil }
        return SchemaAndValue(schema.map { .array(of: $0) }, .array(values))
    }

    private mutating func parseMap(depth: Int) -> SchemaAndValue? {
        var (keys, values): ([SchemaAndValue], [SchemaAndValue]) = ([], [])
        while !consume("}") {
            guard keys.isEmpty || consume(","), let key = parseValue(depth: depth + 1),
                !key.value.isNull,
                consume(":"),
                let value = parseValue(depth: depth + 1)
            else { return nil }
            keys.append(key)
            values.append(value)
        }
        guard let keys = Self.convertToCommonSchema(keys),
            let values = Self.convertToCommonSchema(values)
        else { return nil }
        let schema = keys.schema.flatMap { key in
            values.schema.map { Schema.map(keys: key, values: $0) }
        }
        return SchemaAndValue(
            schema, .map(zip(keys.values, values.values).map(MapEntry.init).mergingDuplicateKeys()))
    }

    /// Converts the elements to their common schema, if any. Returns nil if such elements are mixed with nulls.
    private static func convertToCommonSchema(_ elements: [SchemaAndValue]) -> (
        schema: Schema?, values: [Value]
    )? {
        let (values, schemas) = (
            elements.map(\.value), elements.filter { !$0.value.isNull }.map(\.schema)
        )
        let ranks = schemas.compactMap { $0.flatMap(numbers.firstIndex) }
        let widest = ranks.count == schemas.count ? ranks.max().map { numbers[$0] } : nil
        guard let first = schemas.first ?? nil, widest != nil || schemas.allSatisfy({ $0 == first })
        else {
            return (nil, values)
        }
        guard schemas.count == values.count else { return nil }
        guard let widest else { return (first, values) }
        return (widest, values.map { $0.convertedNumber(to: widest.kind) ?? $0 })
    }

    private static func parseNumber(_ text: String) -> SchemaAndValue? {
        guard let decimal = BigDecimal(text), let double = Double(text), let float = Float(text)
        else { return nil }
        if abs(double) < 1e19, let whole = decimal.rescaled(to: 0)?.unscaledInt64 {
            if let narrow = Int8(exactly: whole) { return SchemaAndValue(.int8, .int8(narrow)) }
            if let narrow = Int16(exactly: whole) { return SchemaAndValue(.int16, .int16(narrow)) }
            if let narrow = Int32(exactly: whole) { return SchemaAndValue(.int32, .int32(narrow)) }
            return SchemaAndValue(.int64, .int64(whole))
        }
        if decimal.scale != 0, float.isFinite { return SchemaAndValue(.float32, .float32(float)) }
        if decimal.scale != 0, double.isFinite { return SchemaAndValue(.float64, .float64(double)) }
        return SchemaAndValue(.decimal(scale: decimal.scale), .decimal(decimal))
    }

    /// Consumes a timestamp, a date or a time.
    private static func parseDateOrTime(startOf text: inout ArraySlice<UInt8>) -> SchemaAndValue? {
        func consumeDateTime(_ shape: String, _ format: DateFormat) -> Int64? {
            let zero = UInt8(ascii: "0")
            guard text.starts(with: shape.utf8, by: { $1 == zero ? $0 &- zero < 10 : $0 == $1 })
            else { return nil }
            defer { text.removeFirst(shape.utf8.count) }
            return format.parse(String(decoding: text.prefix(shape.utf8.count), as: UTF8.self))
        }
        if let millis = consumeDateTime(timestampShape, LiteralFormat.timestamp) {
            return SchemaAndValue(.timestamp, .timestamp(millis))
        }
        if let millis = consumeDateTime(dateShape, LiteralFormat.date) {
            return SchemaAndValue(.date, .date(Int32(millis / Int64.millisPerDay)))
        }
        return consumeDateTime(timeShape, LiteralFormat.time).map {
            SchemaAndValue(.time, .time(Int32($0)))
        }
    }
}
