package import Parquet
package import TextFormats

/// The JSON single-value serialization (specification, appendix D), in which a schema stores default values.
package enum DefaultValue {
    /// Returns the value that `json` represents, or nil if it is not a value of `type`.
    package static func decode(_ json: JSONValue, as type: IcebergType) -> ParquetValue? {
        if json == .null { return .null }
        switch type {
        case .boolean: return json.bool.map { .boolean($0) }
        case .int: return json.asInt.map { .int32(Int32($0)) }
        case .long: return json.asLong.map { .int64($0) }
        case .float: return json.number.flatMap { Float($0.text) }.map { .float($0) }
        case .double: return json.number?.double.map { .double($0) }
        case .decimal(_, let scale):
            return unscaled(json.string ?? "", scale: scale).map { .bytes($0.minimalBytes) }
        case .date: return json.string.flatMap(ISOTime.date).map { .int32($0) }
        case .time: return json.string.flatMap(ISOTime.time).map { .int64($0) }
        case .timestamp, .timestamptz:
            return json.string.flatMap(ISOTime.timestamp).map { .int64($0) }
        case .string: return json.string.map { .string($0) }
        case .uuid, .fixed, .binary: return json.string.flatMap(bytes).map { .bytes($0) }
        case .struct(let fields):
            let values = fields.compactMap {
                decode(json[String($0.id)] ?? $0.initialDefault ?? .null, as: $0.type)
            }
            return json.members != nil && values.count == fields.count ? .group(values) : nil
        case .list(let element): return decodeAll(json, as: element.type).map { .list($0) }
        case .map(let key, let value):
            guard let keys = decodeAll(json["keys"], as: key.type),
                let values = decodeAll(json["values"], as: value.type),
                keys.count == values.count
            else { return nil }
            return .list(zip(keys, values).map { .group([$0, $1]) })
        case .unsupported: return nil
        }
    }

    private static func decodeAll(_ json: JSONValue?, as type: IcebergType) -> [ParquetValue]? {
        guard let elements = json?.array else { return nil }
        let values = elements.compactMap { decode($0, as: type) }
        return values.count == elements.count ? values : nil
    }

    /// Parses a decimal number, which may have an exponent, and multiplies it by ten to the power of `scale`.
    private static func unscaled(_ text: String, scale: Int) -> Int128? {
        let parts = text.split(separator: "E", maxSplits: 1)
        guard let digits = parts.first, let exponent = parts.count == 2 ? Int8(parts[1]) : 0 else {
            return nil
        }
        let (whole, fraction) = (digits.prefix { $0 != "." }, digits.drop { $0 != "." }.dropFirst())
        guard (0...IcebergType.decimalPrecisionMax).contains(scale) else { return nil }
        let zeros = scale + Int(exponent) - fraction.count
        return zeros < 0
            ? nil : Int128("\(whole)\(fraction)" + String(repeating: "0", count: zeros))
    }

    /// Parses hexadecimal digits, and ignores the hyphens of a UUID.
    private static func bytes(_ text: String) -> [UInt8]? {
        let digits = Array(text.filter { $0 != "-" })
        let values = digits.compactMap(\.hexDigitValue)
        guard values.count == digits.count, values.count.isMultiple(of: 2) else { return nil }
        return stride(from: 0, to: values.count, by: 2).map {
            UInt8(values[$0] << 4 | values[$0 + 1])
        }
    }
}
