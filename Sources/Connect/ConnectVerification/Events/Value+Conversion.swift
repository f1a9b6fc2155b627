internal import Bytes
internal import ConnectAPI

extension Value {
    /// Returns this decoded value as a value of `schema`, from which a converter has encoded it.
    ///
    /// A record can be older than the schema. A missing or unconvertible value becomes null, or zero if the schema
    /// requires a value. Debezium writes the same values for the columns of a deleted row that the log lacks.
    func converted(to schema: Schema) -> Value {
        if isNull, schema.isOptional { return .null }
        return exactlyConverted(to: schema) ?? (schema.isOptional ? .null : Self.zero(of: schema))
    }

    private func exactlyConverted(to schema: Schema) -> Value? {
        switch schema.logicalType {
        case .decimal(let scale): return decimal(scale: scale).map(Value.decimal)
        case .date: return wholeNumber.flatMap { Int32(exactly: $0) }.map(Value.date)
        case .time: return wholeNumber.flatMap { Int32(exactly: $0) }.map(Value.time)
        case .timestamp: return wholeNumber.map(Value.timestamp)
        case nil: break
        }
        switch schema.kind {
        case .boolean: return boolean.map(Value.boolean)
        case .int8: return wholeNumber.flatMap { Int8(exactly: $0) }.map(Value.int8)
        case .int16: return wholeNumber.flatMap { Int16(exactly: $0) }.map(Value.int16)
        case .int32: return wholeNumber.flatMap { Int32(exactly: $0) }.map(Value.int32)
        case .int64: return wholeNumber.map(Value.int64)
        case .float32: return realNumber.map { .float32(Float($0)) }
        case .float64: return realNumber.map(Value.float64)
        case .string: return string.map(Value.string)
        case .bytes: return binary.map(Value.bytes)
        case .array:
            guard case .array(let elements) = self, let element = schema.valueSchema else {
                return nil
            }
            return .array(elements.map { $0.converted(to: element) })
        case .map:
            guard case .map(let entries) = self, let key = schema.keySchema,
                let value = schema.valueSchema
            else { return nil }
            return .map(
                entries.map {
                    MapEntry(key: $0.key.converted(to: key), value: $0.value.converted(to: value))
                })
        case .struct: return namedFields == nil ? nil : convertedFields(to: schema)
        }
    }

    private func convertedFields(to schema: Schema) -> Value {
        let values = schema.fields.map { (self[field: $0.name] ?? .null).converted(to: $0.schema) }
        return .struct(Struct(schema, values: values))
    }

    private var wholeNumber: Int64? {
        if case .date(let days) = self { return Int64(days) }
        if case .time(let milliseconds) = self { return Int64(milliseconds) }
        if case .timestamp(let milliseconds) = self { return milliseconds }
        return integer
    }

    private var realNumber: Double? {
        if case .float32(let number) = self { return Double(number) }
        if case .float64(let number) = self { return number }
        return integer.map { Double($0) }
    }

    /// The bytes of the value. JSON without a schema has them in Base64.
    private var binary: [UInt8]? {
        if case .bytes(let bytes) = self { return bytes }
        return string.flatMap { SharedBytes(base64: $0) }?.array
    }

    private func decimal(scale: Int32) -> BigDecimal? {
        if case .decimal(let number) = self { return number.rescaled(to: scale) }
        if let binary { return BigDecimal(unscaledBytes: binary, scale: scale) }
        let text = integer.map { "\($0)" } ?? realNumber.map { "\($0)" }
        return text.flatMap { BigDecimal($0) }?.rescaled(to: scale)
    }

    private static func zero(of schema: Schema) -> Value {
        let empty: Value =
            switch schema.kind {
            case .boolean: .boolean(false)
            case .string: .string("")
            case .bytes: schema.logicalType == nil ? .bytes([]) : .int64(0)
            case .array: .array([])
            case .map, .struct: .map([])
            case .int8, .int16, .int32, .int64, .float32, .float64: .int64(0)
            }
        return empty.exactlyConverted(to: schema) ?? .null
    }
}
