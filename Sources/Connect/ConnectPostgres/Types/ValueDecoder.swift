internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The conversion of one column from PostgreSQL's text format to a Connect value.
enum ValueDecoder {
    case boolean, int16, int32, int64, float32, float64, string
    case bytea(BinaryMode)
    /// A type without a mapping, whose value is the bytes of its text form.
    case unknown(BinaryMode)
    case decimal(scale: Int32)
    case variableScaleDecimal
    case decimalText
    case money(DecimalMode, localeScale: Int32, scale: Int32)
    case date(TemporalFormat)
    case time(TemporalFormat)
    case timestamp(TemporalFormat)
    case zonedTimestamp(digits: Int)
    /// A `timetz` that is converted to UTC, as in Debezium.
    case zonedTime
    case timeWithOffset
    case interval(asText: Bool)
    case bits
    case point
    case hstore(asMap: Bool)
    case extended(ExtensionType)
    indirect case array(ValueDecoder, dropsBounds: Bool)
    /// A date or a time that all readers of Iceberg can hold: not infinite, not 24:00, and in the years 1 to 9999.
    indirect case ordinary(ValueDecoder)

    /// Decodes a column's text. Returns nil if `schema` cannot represent the value, such as NaN as a decimal.
    func decode(_ text: ArraySlice<UInt8>, schema: Schema) -> Value? {
        switch self {
        case .boolean: .boolean(text.first == UInt8(ascii: "t") || text.first == UInt8(ascii: "1"))
        case .int16: text.integer.flatMap { Int16(exactly: $0) }.map { .int16($0) }
        case .int32: text.integer.flatMap { Int32(exactly: $0) }.map { .int32($0) }
        case .int64: text.integer.map { .int64($0) }
        case .float32: Float(text.string).map { .float32($0) }
        case .float64: Double(text.string).map { .float64($0) }
        case .string: .string(text.string)
        case .bytea(let mode): text.byteaContents.map(mode.connectValue)
        case .unknown(let mode): mode.connectValue(Array(text))
        case .decimal(let scale): BigDecimal(utf8: text)?.rescaled(to: scale).map { .decimal($0) }
        case .variableScaleDecimal: Self.decodeVariableScaleDecimal(text, schema)
        case .decimalText: .string(Self.specialDecimals[text.string] ?? text.string)
        case .money(let mode, let localeScale, let scale):
            Self.decodeMoney(text, mode, localeScale: localeScale, scale: scale)
        case .date(let unit): unit.decodeDate(text)
        case .time(let unit): unit.decodeTime(text)
        case .timestamp(let unit): unit.decodeTimestamp(text)
        case .zonedTimestamp(let digits): TemporalFormat.isoTimestamp(text, digits: digits)
        case .zonedTime: TemporalFormat.text.decodeTime(text)
        case .timeWithOffset: TemporalFormat.isoTimeWithOffset(text)
        case .interval(asText: true):
            Interval(text).map { .string($0.isoText) } ?? TemporalFormat.infinityText(text)
        case .interval(asText: false): Interval(text).map { .int64($0.microseconds) }
        case .bits: .bytes(Self.decodeBitString(text))
        case .point: Self.decodePoint(text, schema)
        case .hstore(let asMap): HStore(text).map { asMap ? .map($0.entries) : .string($0.json) }
        case .extended(let type): type.decode(text, schema: schema)
        case .ordinary(let decoder):
            Self.isOrdinary(text) ? decoder.decode(text, schema: schema) : nil
        case .array(_, dropsBounds: false) where text.first == UInt8(ascii: "["): nil
        case .array(let element, _):
            schema.valueSchema.flatMap { element.decode(array: text, elementSchema: $0) }
        }
    }

    private static func isOrdinary(_ text: ArraySlice<UInt8>) -> Bool {
        // The special values end with `infinity` or `BC`.
        text.last ?? 0 <= UInt8(ascii: "9") && !text.starts(with: "24:".utf8)
            && text.prefix(5).contains { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ":") }
    }

    private static let specialDecimals = [
        "NaN": "NAN", "Infinity": "POSITIVE_INFINITY", "-Infinity": "NEGATIVE_INFINITY",
    ]

    private static func decodeVariableScaleDecimal(_ text: ArraySlice<UInt8>, _ schema: Schema)
        -> Value?
    {
        var trimmed = text
        if text.contains(UInt8(ascii: ".")) {
            while trimmed.last == UInt8(ascii: "0") { trimmed.removeLast() }
        }
        return BigDecimal(utf8: trimmed).map {
            .struct(Struct(schema, values: [.int32($0.scale), .bytes($0.unscaledBytes)]))
        }
    }

    /// Decodes `money` from its digits and its sign, because its symbols and separators depend on the locale.
    private static func decodeMoney(
        _ text: ArraySlice<UInt8>, _ mode: DecimalMode, localeScale: Int32, scale: Int32
    ) -> Value? {
        let isNegative = text.contains { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "(") }
        guard let units = Int64((isNegative ? "-" : "") + text.filter { $0 &- 48 < 10 }.string)
        else { return nil }
        let amount = BigDecimal(unscaled: units, scale: localeScale)
        return switch mode {
        case .precise: amount.rescaled(to: scale).map { .decimal($0) }
        case .double: .float64(amount.double)
        case .string: .string(amount.plainText)
        }
    }

    /// Returns the bits as a little-endian number without trailing zero bytes.
    private static func decodeBitString(_ text: ArraySlice<UInt8>) -> [UInt8] {
        let significant = text.drop { $0 == UInt8(ascii: "0") }
        var bytes = [UInt8](repeating: 0, count: (significant.count + 7) / 8)
        for (position, digit) in significant.reversed().enumerated() {
            bytes[position / 8] |= (digit & 1) << (position % 8)
        }
        return bytes
    }

    private static func decodePoint(_ text: ArraySlice<UInt8>, _ schema: Schema) -> Value? {
        let coordinates = text.dropFirst().dropLast().split(separator: UInt8(ascii: ",")).compactMap
        { Double($0.string) }
        guard coordinates.count == 2 else { return nil }
        // The well-known binary format starts with the byte order and the geometry type.
        var wkb: [UInt8] = [1, 1, 0, 0, 0]
        for coordinate in coordinates {
            wkb += (0..<8).map { UInt8(truncatingIfNeeded: coordinate.bitPattern >> (8 * $0)) }
        }
        return .struct(
            Struct(
                schema,
                values: [.float64(coordinates[0]), .float64(coordinates[1]), .bytes(wkb), .null]))
    }

    private func decode(array text: ArraySlice<UInt8>, elementSchema: Schema) -> Value? {
        // Skip the optional array bounds, such as `[2:3]=`, that precede the opening brace.
        var scanner = TextScanner(text.drop { $0 != UInt8(ascii: "{") })
        guard scanner.skip("{"), !scanner.skip("{") else { return nil }
        // Arrays of PostGIS values use a colon instead of a comma between the elements.
        let isShape = elementSchema.field("wkb") != nil
        let delimiter: Unicode.Scalar = isShape ? ":" : ","
        var elements: [Value] = []
        while !scanner.skip("}") {
            guard elements.isEmpty || scanner.skip(delimiter) else { return nil }
            let quoted = scanner.readQuotedText()
            let element =
                quoted ?? scanner.take { $0 != UInt8(ascii: delimiter) && $0 != UInt8(ascii: "}") }
            let isNull = quoted == nil && element.elementsEqual("NULL".utf8)
            guard let value = isNull ? .null : decode(element, schema: elementSchema) else {
                return nil
            }
            elements.append(value)
        }
        return .array(elements)
    }
}

extension TextScanner {
    /// Reads text in double quotes with backslash escapes. Returns nil if no quote is next.
    mutating func readQuotedText() -> ArraySlice<UInt8>? {
        guard skip("\"") else { return nil }
        var contents: [UInt8] = []
        while let byte = next(), byte != UInt8(ascii: "\"") {
            contents.append(byte == UInt8(ascii: "\\") ? next() ?? byte : byte)
        }
        return contents[...]
    }
}
