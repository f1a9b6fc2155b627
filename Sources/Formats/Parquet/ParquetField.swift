/// A named field of a Parquet row, or of a group within a row.
package struct ParquetField: Hashable, Sendable {
    package let name: String
    package let type: ParquetType
    /// Whether the field's value may be null.
    package let isOptional: Bool
    /// The field ID, by which a table format finds the field after a rename.
    package let id: Int32?

    package init(_ name: String, _ type: ParquetType, isOptional: Bool = false, id: Int32? = nil) {
        self.id = id
        self.name = name
        self.type = type
        self.isOptional = isOptional
    }
}

/// The type of a Parquet field.
package indirect enum ParquetType: Hashable, Sendable {
    case scalar(ParquetScalarType)
    /// A struct, which needs at least one field.
    case group([ParquetField])
    case list(of: ParquetType, hasOptionalElements: Bool, elementID: Int32? = nil)
    case map(
        keys: ParquetType, values: ParquetType, hasOptionalValues: Bool, keyID: Int32? = nil,
        valueID: Int32? = nil)
}

/// The type of a column, which combines one of Parquet's physical types with an optional logical type.
package enum ParquetScalarType: Hashable, Sendable {
    case boolean, int32, int64, float, double, bytes
    /// UTF-8 text.
    case string
    /// The name of an enum's symbol, as UTF-8 text.
    case enumeration
    /// A byte sequence with a constant length of at least one byte.
    case fixed(size: Int)
    /// An `int32` value that counts the days since 1970-01-01.
    case date
    /// An `int32` value that counts the milliseconds since midnight in UTC.
    case timeMillis
    /// An `int64` value that counts the milliseconds since 1970-01-01T00:00:00Z.
    case timestampMillis
    /// An `int64` value that counts the microseconds since midnight, without a time zone.
    case timeMicros
    /// An `int64` value that counts the microseconds since 1970-01-01T00:00:00, in UTC or without a time zone.
    case timestampMicros(isAdjustedToUTC: Bool)
    /// The 16 bytes of a UUID in big-endian order.
    case uuid
    case decimal(ParquetDecimalType)
}

/// The type of a decimal column. Each value is a big-endian two's complement integer, which readers divide by ten to
/// the power of `scale`.
package struct ParquetDecimalType: Hashable, Sendable {
    /// The highest precision that Spark, Trino and DuckDB represent as a decimal.
    static let portablePrecision = 38
    /// The highest precision of a column. PostgreSQL has the same limit.
    static let precisionMax = 1_000

    /// The maximum number of digits of a value.
    package let precision: Int
    package let scale: Int
    /// The length in bytes of every value, or nil if the values have different lengths.
    package var fixedSize: Int?
    /// If true, the file declares a precision of at most 38 digits, which Spark, Trino and DuckDB support. The file
    /// declares the full precision only if the scale or a written value needs more than 38 digits.
    package var prefersPortablePrecision = false
    /// Whether the column has the smallest physical type for its precision. Values of any length are then accepted.
    private(set) var isCompact = false

    package init(precision: Int, scale: Int) {
        self.precision = precision
        self.scale = scale
    }

    /// Returns a type that is stored as `int32` up to 9 digits, as `int64` up to 18 digits, and otherwise as the
    /// shortest fixed-length byte array.
    package static func compact(precision: Int, scale: Int) -> Self {
        var type = Self(precision: precision, scale: scale)
        type.isCompact = true
        if (19...precisionMax).contains(precision) {
            type.fixedSize = UnscaledDecimal.byteCount(precision: precision)
        }
        return type
    }

    var physicalType: PhysicalType {
        if fixedSize != nil { return .fixedLengthByteArray }
        guard isCompact else { return .byteArray }
        return precision <= 9 ? .int32 : .int64
    }
}

/// A value of a Parquet field. The value contains no field names, so it must be interpreted with its schema.
package enum ParquetValue: Hashable, Sendable {
    case null
    case boolean(Bool)
    case int32(Int32)
    case int64(Int64)
    case float(Float)
    case double(Double)
    /// A value of the type `bytes`, `fixed`, `uuid` or `decimal`.
    case bytes([UInt8])
    /// A value of the type `string` or `enumeration`.
    case string(String)
    /// The values of all fields of a group, in the order of the schema.
    case group([ParquetValue])
    /// The elements of a list, or the entries of a map. Each entry is a group of a key and a value.
    case list([ParquetValue])
}

/// The reason why a schema or a row cannot be written, or why a file cannot be read.
package struct ParquetError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The error message, which is a complete sentence and never includes the data of a row.
    package let description: String

    package init(_ description: String) { self.description = description }
}
