/// The number of nulls and the bounds of the values in a column chunk. Query engines skip a row group if its bounds
/// exclude a filter, so a wrong bound would hide rows.
struct ColumnStatistics {
    /// The maximum length of a bound in bytes. A longer bound is omitted, which keeps the footer small.
    static let boundBytesMax = 512

    private let type: ParquetScalarType
    var nullCount = 0
    /// The lowest and the highest value so far. A value longer than `boundBytesMax` is truncated to `boundBytesMax + 1`
    /// bytes, so that it can still be recognized as too long.
    private var extremes: (min: [UInt8], max: [UInt8])?
    private(set) var nanCount = 0

    init(type: ParquetScalarType) { self.type = type }

    var memorySize: Int { extremes.map { $0.min.capacity + $0.max.capacity } ?? 0 }

    /// The minimum and maximum in plain encoding, without a length prefix. The value is nil if the chunk has only
    /// nulls, contains NaN, or has a minimum or maximum that is too long.
    var bounds: (min: [UInt8], max: [UInt8])? {
        // Readers disagree about the position of NaN in the sort order.
        guard let (min, max) = extremesWithSignedZeros, nanCount == 0,
            min.count <= Self.boundBytesMax, max.count <= Self.boundBytesMax
        else { return nil }
        return (min, max)
    }

    /// The lowest and the highest value apart from NaN, of which a long value is only a prefix.
    var extremesWithSignedZeros: (min: [UInt8], max: [UInt8])? {
        guard var (min, max) = extremes else { return nil }
        // The values -0 and +0 compare as equal, so the specification requires -0 as a minimum and +0 as a maximum.
        if decodeFloatingPoint(min[...]) == 0 { min[min.count - 1] = 0x80 }
        if decodeFloatingPoint(max[...]) == 0 { max[max.count - 1] = 0 }
        return (min, max)
    }

    /// The null count, minimum and maximum as the Thrift struct `Statistics` that the file's footer stores.
    var thriftStruct: ThriftValue {
        let bounds = bounds
        return .fields([
            3: .i64(nullCount), 5: bounds.map { .binary($0.max) },
            6: bounds.map { .binary($0.min) },
        ])
    }

    /// Updates the column's minimum and maximum with the values of a page.
    mutating func updateBounds(with values: PlainValues) {
        let bytes = values.bytes
        let found: (min: Range<Int>, max: Range<Int>)?
        if type.physicalType == .int32 || type.physicalType == .int64 {
            let span = bytes.span
            found = Self.extremes(of: values) {
                span.signedInteger(in: $0) < span.signedInteger(in: $1)
            }
        } else if type == .float || type == .double {
            for range in values { updateBounds(bytes[range]) }
            return
        } else {
            found = Self.extremes(of: values) { isLess(bytes[$0], than: bytes[$1]) }
        }
        guard let found else { return }
        updateBounds(bytes[found.min])
        updateBounds(bytes[found.max])
    }

    @inline(__always)
    private static func extremes(of values: PlainValues, isLess: (Range<Int>, Range<Int>) -> Bool)
        -> (min: Range<Int>, max: Range<Int>)?
    {
        var values = values
        guard let first = values.next() else { return nil }
        var (min, max) = (first, first)
        while let range = values.next() {
            if isLess(max, range) { max = range } else if isLess(range, min) { min = range }
        }
        return (min, max)
    }

    /// Updates the column's minimum and maximum with one value, which is encoded as in `ParquetRow.values`.
    mutating func updateBounds(_ whole: ArraySlice<UInt8>) {
        let value = whole.prefix(Self.boundBytesMax + 1)
        if decodeFloatingPoint(value)?.isNaN == true {
            nanCount += 1
        } else if let (min, max) = extremes {
            if isLess(value, than: min[...]) {
                extremes = (Array(value), max)
            } else if isLess(max[...], than: value) {
                extremes = (min, Array(value))
            }
        } else {
            extremes = (Array(value), Array(value))
        }
    }

    /// Adds the statistics of another chunk of the same column.
    mutating func merge(_ other: Self) {
        nullCount += other.nullCount
        nanCount += other.nanCount
        guard let (min, max) = other.extremes else { return }
        updateBounds(min[...])
        updateBounds(max[...])
    }

    /// Compares two values in the sort order that the specification defines for the column's type.
    private func isLess(_ left: ArraySlice<UInt8>, than right: ArraySlice<UInt8>) -> Bool {
        switch type {
        case .int32, .int64, .date, .timeMillis, .timestampMillis, .timeMicros, .timestampMicros:
            Self.decodeSignedInteger(left) < Self.decodeSignedInteger(right)
        case .float, .double: decodeFloatingPoint(left) ?? 0 < decodeFloatingPoint(right) ?? 0
        case .decimal(let decimal) where decimal.isCompact && decimal.fixedSize == nil:
            Self.decodeSignedInteger(left) < Self.decodeSignedInteger(right)
        case .decimal: UnscaledDecimal(left) < UnscaledDecimal(right)
        case .boolean, .bytes, .string, .enumeration, .fixed, .uuid:
            left.lexicographicallyPrecedes(right)
        }
    }

    /// Decodes a value of a `float` or `double` column. Returns nil for a column of another type.
    private func decodeFloatingPoint(_ value: ArraySlice<UInt8>) -> Double? {
        if case .float = type {
            return Double(
                Float(bitPattern: UInt32(truncatingIfNeeded: Self.decodeSignedInteger(value))))
        }
        guard case .double = type else { return nil }
        return Double(bitPattern: UInt64(bitPattern: Self.decodeSignedInteger(value)))
    }

    /// Decodes a little-endian two's complement integer of 4 or 8 bytes.
    static func decodeSignedInteger(_ bytes: ArraySlice<UInt8>) -> Int64 {
        bytes.span.signedInteger(in: 0..<bytes.count)
    }
}
