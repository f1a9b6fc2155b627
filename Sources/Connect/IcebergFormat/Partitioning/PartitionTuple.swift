internal import Bytes
package import Parquet

/// The partition values of a row or a file, in the order of the spec's fields.
///
/// Strings are compared by their bytes. As in Java, NaN equals NaN, and -0.0 differs from 0.0.
package struct PartitionTuple: Hashable, Sendable {
    package var values: [ParquetValue]

    package init(_ values: [ParquetValue] = []) { self.values = values }

    package static func == (left: Self, right: Self) -> Bool {
        left.values.elementsEqual(right.values) { left, right in
            if case .string(let left) = left, case .string(let right) = right {
                return left.compareBytes(to: right) == 0
            }
            return comparable(left) == comparable(right)
        }
    }

    package func hash(into hasher: inout Hasher) {
        for value in values {
            if case .string(let text) = value {
                text.hashBytes(into: &hasher)
            } else {
                hasher.combine(Self.comparable(value))
            }
        }
    }

    /// Replaces a floating-point number with its bits.
    private static func comparable(_ value: ParquetValue) -> ParquetValue {
        if case .float(let number) = value { return comparable(.double(Double(number))) }
        guard case .double(let number) = value else { return value }
        return .int64(Int64(bitPattern: (number.isNaN ? .nan : number).bitPattern))
    }
}
