internal import ConnectAPI
internal import IcebergFormat

extension Schema {
    /// The type of a new column for this schema, or nil if the column is a struct, a list or a map.
    var primitiveType: IcebergType? {
        switch SourceType(self).meaning {
        case .uuid: return .uuid
        case .date: return .date
        // Iceberg's time has no offset.
        case .time: return name == "io.debezium.time.ZonedTime" ? .string : .time
        case .timestamp: return .timestamp
        case .instant: return .timestamptz
        // Each value has its own scale, so only text can hold all of them.
        case .variableScaleDecimal: return .string
        case .plain: break
        }
        if case .decimal(let scale) = logicalType {
            let limit = IcebergType.decimalPrecisionMax
            return max(declaredPrecision ?? 0, Int(scale)) > limit
                ? .string : .decimal(precision: limit, scale: max(Int(scale), 0))
        }
        return switch kind {
        case .int8, .int16, .int32: .int
        case .int64: .long
        case .float32: .float
        case .float64: .double
        case .boolean: .boolean
        case .string: .string
        case .bytes: .binary
        case .array, .map, .struct: nil
        }
    }

    /// True for a decimal, with or without a fixed scale.
    var isDecimal: Bool {
        if case .decimal = logicalType { return true }
        return SourceType(self).meaning == .variableScaleDecimal
    }

    /// The narrowest primitive type that holds all values, to which an existing column may be widened.
    var wideningType: IcebergType? {
        guard case .decimal(_, let scale) = primitiveType else { return primitiveType }
        return declaredPrecision.map { .decimal(precision: $0, scale: scale) }
    }

    /// The number of digits of a decimal, including the zeros that a negative scale appends.
    private var declaredPrecision: Int? {
        guard case .decimal(let scale) = logicalType,
            let precision = parameter("connect.decimal.precision").flatMap({ Int32($0) })
        else { return nil }
        return Int(precision) - min(Int(scale), 0)
    }
}
