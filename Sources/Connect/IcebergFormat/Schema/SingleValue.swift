package import Parquet

/// The binary single-value serialization (specification, appendix D), in which manifests store bounds.
package enum SingleValue {
    /// Returns the encoding of a primitive value, or nil for null, a struct, a list or a map.
    package static func encode(_ value: ParquetValue) -> [UInt8]? {
        switch value {
        case .null, .group, .list: nil
        case .boolean(let flag): [flag ? 1 : 0]
        case .int32(let number): number.littleEndianBytes
        case .int64(let number): number.littleEndianBytes
        case .float(let number): number.bitPattern.littleEndianBytes
        case .double(let number): number.bitPattern.littleEndianBytes
        case .bytes(let bytes): bytes
        case .string(let text): Array(text.utf8)
        }
    }

    /// Decodes a value of `type`, which may have been written before the column was promoted to `type`.
    ///
    /// - Returns: Nil if the bytes are not a value of the type.
    package static func decode(_ bytes: [UInt8], as type: IcebergType) -> ParquetValue? {
        let int32 = Int32(littleEndianBytes: bytes)
        let int64 = Int64(littleEndianBytes: bytes)
        let float = int32.map { Float(bitPattern: UInt32(bitPattern: $0)) }
        switch type {
        case .boolean: return bytes.count == 1 ? .boolean(bytes[0] != 0) : nil
        case .int, .date: return int32.map { .int32($0) }
        case .long: return (int64 ?? int32.map { Int64($0) }).map { .int64($0) }
        case .time, .timestamptz: return int64.map { .int64($0) }
        case .timestamp:
            // Format version 3 can promote a date to a timestamp.
            guard let days = int32 else { return int64.map { .int64($0) } }
            let (micros, overflow) = Int64(days).multipliedReportingOverflow(by: .microsPerDay)
            return overflow ? nil : .int64(micros)
        case .float: return float.map { .float($0) }
        case .double:
            let double = int64.map { Double(bitPattern: UInt64(bitPattern: $0)) }
            return (double ?? float.map { Double($0) }).map { .double($0) }
        case .decimal: return Int128(twosComplement: bytes).map { .bytes($0.minimalBytes) }
        case .string: return String(validating: bytes, as: UTF8.self).map { .string($0) }
        case .uuid, .fixed, .binary: return .bytes(bytes)
        case .struct, .list, .map, .unsupported: return nil
        }
    }

    /// Compares two encoded values of `type`. Either value may have been written before a promotion.
    ///
    /// Strings, UUIDs and binary values are compared as unsigned bytes, and -0.0 precedes 0.0.
    ///
    /// - Returns: -1, 0 or 1, or nil if a value is malformed or NaN, in which case a bound excludes nothing.
    package static func compare(_ left: [UInt8], _ right: [UInt8], as type: IcebergType) -> Int? {
        switch type {
        case .string, .uuid, .fixed, .binary:
            return left == right ? 0 : left.lexicographicallyPrecedes(right) ? -1 : 1
        case .boolean, .int, .long, .float, .double, .decimal, .date, .time, .timestamp,
            .timestamptz:
            guard let left = decode(left, as: type).flatMap(rank),
                let right = decode(right, as: type).flatMap(rank)
            else { return nil }
            return left == right ? 0 : left < right ? -1 : 1
        case .struct, .list, .map, .unsupported: return nil
        }
    }

    /// Maps a number to an integer that has the same order among the values of its type.
    private static func rank(_ value: ParquetValue) -> Int128? {
        switch value {
        case .boolean(let flag): return flag ? 1 : 0
        case .int32(let number): return Int128(number)
        case .int64(let number): return Int128(number)
        case .float(let number): return rank(.double(Double(number)))
        case .double(let number):
            let magnitude = Int128(number.magnitude.bitPattern)
            return number.isNaN ? nil : number.sign == .minus ? -1 - magnitude : magnitude
        case .bytes(let decimal): return Int128(twosComplement: decimal)
        case .null, .string, .group, .list: return nil
        }
    }
}

extension FixedWidthInteger {
    var littleEndianBytes: [UInt8] {
        (0..<Self.bitWidth / 8).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) }
    }

    /// Returns nil unless `bytes` has exactly the size of the integer.
    init?(littleEndianBytes bytes: some BidirectionalCollection<UInt8>) {
        guard bytes.count == Self.bitWidth / 8 else { return nil }
        self = bytes.reversed().reduce(0) { $0 << 8 | Self(truncatingIfNeeded: $1) }
    }
}

extension Int128 {
    /// Decodes the unscaled value of a decimal from 1 to 16 big-endian bytes.
    package init?(twosComplement bytes: [UInt8]) {
        guard let first = bytes.first, bytes.count <= 16 else { return nil }
        self = bytes.reduce(first >= 0x80 ? -1 : 0) { $0 << 8 | Int128($1) }
    }

    /// The shortest big-endian two's complement encoding.
    package var minimalBytes: [UInt8] {
        let bits = Self.bitWidth - (self < 0 ? ~self : self).leadingZeroBitCount
        return littleEndianBytes.prefix(bits / 8 + 1).reversed()
    }
}

extension Int64 {
    static let microsPerHour: Int64 = 3_600_000_000
    package static let microsPerDay = 24 * microsPerHour
}
