package import Parquet
internal import TextFormats

/// The function that derives a partition value from a source column.
package enum PartitionTransform: Hashable, Sendable, CustomStringConvertible {
    case identity, year, month, day, hour, void
    /// The hash of the value modulo a positive number of buckets.
    case bucket(Int)
    /// The value truncated to a positive width.
    case truncate(Int)
    /// A transform that this module cannot evaluate, with its name.
    case unknown(String)

    /// Parses the name that a transform has in table metadata.
    package init(name: String) {
        let text = name.lowercased()
        let plain: [Self] = [.identity, .year, .month, .day, .hour, .void]
        self =
            plain.first { $0.description == text }
            ?? text.positiveInteger(between: "bucket[", and: "]").map(Self.bucket)
            ?? text.positiveInteger(between: "truncate[", and: "]").map(Self.truncate)
            ?? .unknown(name)
    }

    package var description: String {
        switch self {
        case .identity: "identity"
        case .year: "year"
        case .month: "month"
        case .day: "day"
        case .hour: "hour"
        case .void: "void"
        case .bucket(let count): "bucket[\(count)]"
        case .truncate(let width): "truncate[\(width)]"
        case .unknown(let name): name
        }
    }

    /// Returns the type of the partition values, or nil if the transform cannot be applied to `source`.
    package func resultType(for source: IcebergType) -> IcebergType? {
        guard source.isPrimitive else { return nil }
        if case .unsupported = source { return nil }
        let isTimestamp = source == .timestamp || source == .timestamptz
        switch self {
        case .identity, .void: return source
        case .year, .month: return isTimestamp || source == .date ? .int : nil
        case .day: return isTimestamp || source == .date ? .date : nil
        case .hour: return isTimestamp ? .int : nil
        case .bucket: return [.boolean, .float, .double].contains(source) ? nil : .int
        case .truncate:
            if case .decimal = source { return source }
            return [.int, .long, .string, .binary].contains(source) ? source : nil
        case .unknown: return nil
        }
    }

    /// Returns the partition value for a value of a source type that `resultType(for:)` accepts.
    ///
    /// - Throws: ``IcebergError`` if the result is outside the range of its type.
    package func apply(to value: ParquetValue, of source: IcebergType) throws(IcebergError)
        -> ParquetValue
    {
        if value == .null { return .null }
        let result: ParquetValue? =
            switch self {
            case .identity: value
            case .void: .null
            case .year: Self.date(of: value).flatMap { Self.int32($0.year - 1970) }
            case .month:
                Self.date(of: value).flatMap { Self.int32(($0.year - 1970) * 12 + $0.month - 1) }
            case .day: Self.days(of: value).flatMap(Self.int32)
            case .hour: Self.periods(of: value, length: .microsPerHour).flatMap(Self.int32)
            case .bucket(let count): Self.hash(value).map { .int32(($0 & .max) % Int32(count)) }
            case .truncate(let width): Self.truncate(value, of: source, to: width)
            case .unknown: nil
            }
        guard let result else {
            throw IcebergError(
                "The value is outside the range of the partition transform \(self) for the type \(source)."
            )
        }
        return result
    }

    /// Returns the hash of appendix B of the specification. An int has the same hash as the equal long.
    static func hash(_ value: ParquetValue) -> Int32? {
        if case .int32(let number) = value { return hash(.int64(Int64(number))) }
        return SingleValue.encode(value).map(Murmur3.hash)
    }

    private static func int32(_ number: Int64) -> ParquetValue? {
        Int32(exactly: number).map { .int32($0) }
    }

    private static func date(of value: ParquetValue) -> CivilDate? {
        days(of: value).map(CivilDate.init(daysSince1970:))
    }

    private static func days(of value: ParquetValue) -> Int64? {
        if case .int32(let days) = value { return Int64(days) }
        return periods(of: value, length: .microsPerDay)
    }

    /// Returns the number of whole periods between 1970 and a timestamp, rounded down.
    private static func periods(of value: ParquetValue, length: Int64) -> Int64? {
        guard case .int64(let micros) = value else { return nil }
        return micros / length - (micros % length < 0 ? 1 : 0)
    }

    private static func truncate(_ value: ParquetValue, of source: IcebergType, to width: Int)
        -> ParquetValue?
    {
        switch value {
        case .int32(let number): return roundedDown(number, to: width).map { .int32($0) }
        case .int64(let number): return roundedDown(number, to: width).map { .int64($0) }
        case .string(let text): return .string(String(text.unicodeScalars.prefix(width)))
        case .bytes(let bytes):
            guard case .decimal(let precision, _) = source else {
                return .bytes(Array(bytes.prefix(width)))
            }
            guard let number = Int128(twosComplement: bytes),
                let result = roundedDown(number, to: width)?.minimalBytes,
                result.count <= IcebergType.decimalLength(precision: precision)
            else { return nil }
            return .bytes(result)
        case .null, .boolean, .float, .double, .group, .list: return nil
        }
    }

    /// Returns the highest multiple of `width` that is at most `number`, or nil if that multiple overflows.
    private static func roundedDown<Number: FixedWidthInteger>(_ number: Number, to width: Int)
        -> Number?
    {
        let remainder = number % Number(width)
        let (result, overflow) = number.subtractingReportingOverflow(
            remainder < 0 ? remainder + Number(width) : remainder)
        return overflow ? nil : result
    }
}
