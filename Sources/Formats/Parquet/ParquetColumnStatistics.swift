/// The statistics of one column over all row groups of a file that is being written.
package struct ParquetColumnStatistics: Sendable {
    /// The length up to which a bound is a whole value. A longer bound may be only a prefix of the value.
    package static let wholeBoundBytesMax = ColumnStatistics.boundBytesMax

    private let column: ColumnDescriptor
    private var values: ColumnStatistics
    /// The number of bytes that the column takes in the file.
    package private(set) var size = 0
    /// The number of values, including nulls and NaNs.
    package private(set) var valueCount = 0

    init(_ column: ColumnDescriptor) {
        self.column = column
        values = ColumnStatistics(type: column.type)
    }

    package var fieldID: Int32? { column.id }
    package var type: ParquetScalarType { column.type }
    /// Whether the column is within a list or a map.
    package var isRepeated: Bool { column.position.repetitionLevel > 0 }
    package var nullCount: Int { values.nullCount }
    package var nanCount: Int { values.nanCount }

    /// The lowest and the highest value apart from NaN, or nil if there is none. A number is little-endian, a decimal
    /// is minimal big-endian, and a byte array has no length prefix.
    package var bounds: (min: [UInt8], max: [UInt8])? {
        guard var (min, max) = values.extremesWithSignedZeros else { return nil }
        guard case .decimal(let decimal) = type else { return (min, max) }
        if decimal.isCompact, decimal.fixedSize == nil {
            min.reverse()
            max.reverse()
        }
        return (Array(UnscaledDecimal(min[...]).bytes), Array(UnscaledDecimal(max[...]).bytes))
    }

    mutating func add(_ chunk: ColumnChunkWriter, size: Int) {
        self.size += size
        valueCount += chunk.entryCount
        values.merge(chunk.statistics)
    }
}
