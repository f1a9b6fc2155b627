internal import Parquet

/// The metrics that a manifest stores for a column (Java's `MetricsModes`).
enum MetricsMode: Equatable, Sendable {
    case none, counts
    /// Counts and bounds. A bound has at most this many code points of a string, or bytes of a binary value.
    case truncate(Int)

    static let standard = truncate(16)
    /// Bounds that are truncated only beyond `ParquetColumnStatistics.wholeBoundBytesMax`.
    static let full = truncate(.max)

    /// Returns the mode that a table property sets, or nil if the table does not have the property.
    static func parse(property: String, of properties: [String: String]) throws(IcebergError)
        -> MetricsMode?
    {
        guard let text = properties[property]?.lowercased() else { return nil }
        if let mode = ["none": MetricsMode.none, "counts": .counts, "full": .full][text] {
            return mode
        }
        guard let length = text.positiveInteger(between: "truncate(", and: ")") else {
            throw IcebergError(
                "The table property \(property) must be none, counts, truncate(N) or full.")
        }
        return .truncate(length)
    }

    func metrics(of column: ParquetColumnStatistics) -> ColumnMetrics? {
        guard self != .none else { return nil }
        var metrics = ColumnMetrics()
        metrics.sizeInBytes = Int64(column.size)
        // Within a list or a map, Parquet counts an empty collection as a null.
        guard !column.isRepeated else { return metrics }
        metrics.valueCount = Int64(column.valueCount)
        metrics.nullCount = Int64(column.nullCount)
        if column.type == .float || column.type == .double {
            metrics.nanCount = Int64(column.nanCount)
        }
        guard case .truncate(let length) = self, let (min, max) = column.bounds else {
            return metrics
        }
        if column.type == .string {
            (metrics.lowerBound, metrics.upperBound) = Self.stringBounds(min, max, length: length)
        } else if case .fixed = column.type {
            (metrics.lowerBound, metrics.upperBound) = Self.binaryBounds(min, max, length: length)
        } else if column.type == .bytes {
            (metrics.lowerBound, metrics.upperBound) = Self.binaryBounds(min, max, length: length)
        } else {
            (metrics.lowerBound, metrics.upperBound) = (min, max)
        }
        return metrics
    }

    /// Truncates both bounds. The upper bound is incremented, and is nil if no shorter value exceeds `max`.
    private static func binaryBounds(_ min: [UInt8], _ max: [UInt8], length: Int) -> (
        [UInt8]?, [UInt8]?
    ) {
        let length = Swift.min(length, ParquetColumnStatistics.wholeBoundBytesMax)
        let lower = Array(min.prefix(length))
        guard max.count > length else { return (lower, max) }
        return (
            lower,
            max.prefix(length).lastIndex { $0 < 0xFF }.map { Array(max[..<$0]) + [max[$0] + 1] }
        )
    }

    private static func stringBounds(_ min: [UInt8], _ max: [UInt8], length: Int) -> (
        [UInt8]?, [UInt8]?
    ) {
        let lower = Array(prefix(of: min, codePoints: length))
        let kept = prefix(of: max, codePoints: length)
        guard kept.count < max.count else { return (lower, max) }
        var upper = String(decoding: kept, as: UTF8.self).unicodeScalars
        while let last = upper.popLast() {
            // The surrogates, which follow U+D7FF, are not valid in UTF-8.
            guard let next = Unicode.Scalar(last.value == 0xD7FF ? 0xE000 : last.value + 1) else {
                continue
            }
            upper.append(next)
            return (lower, Array(String(upper).utf8))
        }
        return (lower, nil)
    }

    /// Returns whole code points from the start of `text`, which may itself end within a code point if it is long.
    private static func prefix(of text: [UInt8], codePoints: Int) -> ArraySlice<UInt8> {
        let bytesMax = ParquetColumnStatistics.wholeBoundBytesMax
        let boundaries = (0...min(text.count, bytesMax)).filter {
            $0 == text.count || text[$0] & 0xC0 != 0x80
        }
        return text[..<boundaries[min(codePoints, boundaries.count - 1)]]
    }
}
