/// A data file or a delete file, as a manifest describes it (the specification's `data_file`).
package struct DataFile: Hashable, Sendable {
    package enum Content: Int, Sendable {
        case data, positionDeletes, equalityDeletes
    }

    /// The format of a file. The raw value is the name that Java writes.
    package enum Format: String, Sendable {
        case parquet = "PARQUET", avro = "AVRO", orc = "ORC", puffin = "PUFFIN"
    }

    package var content: Content
    /// The full URI of the file.
    package var path: String
    package var format: Format
    package var specID = 0
    package var partition = PartitionTuple()
    /// The number of rows, or the number of deleted positions in a deletion vector.
    package var recordCount: Int64
    package var fileSizeInBytes: Int64
    /// The metrics of the columns by field ID.
    package var metrics: [Int: ColumnMetrics] = [:]
    package var keyMetadata: [UInt8]?
    /// The offsets of the row groups in ascending order.
    package var splitOffsets: [Int64]?
    package var equalityIDs: [Int]?
    package var sortOrderID: Int?
    /// The row ID of the first row of a data file (format version 3). A new file has none, and inherits the ID.
    package var firstRowID: Int64?
    /// The data file to which all deletes of this file apply.
    package var referencedDataFile: String?
    /// The offset of a deletion vector in its Puffin file.
    package var contentOffset: Int64?
    /// The length of a deletion vector in its Puffin file.
    package var contentSizeInBytes: Int64?

    package init(
        content: Content = .data, path: String, format: Format = .parquet, recordCount: Int64,
        fileSizeInBytes: Int64
    ) {
        self.content = content
        self.path = path
        self.format = format
        self.recordCount = recordCount
        self.fileSizeInBytes = fileSizeInBytes
    }

    package var isDeletionVector: Bool { content == .positionDeletes && format == .puffin }
}

/// The statistics of one column in one file. Nil means that a statistic is unknown.
package struct ColumnMetrics: Hashable, Sendable {
    package var sizeInBytes: Int64?
    /// The number of values, including nulls and NaNs.
    package var valueCount: Int64?
    package var nullCount: Int64?
    package var nanCount: Int64?
    /// A ``SingleValue`` that is at most every value other than null and NaN.
    package var lowerBound: [UInt8]?
    /// A ``SingleValue`` that is at least every value other than null and NaN.
    package var upperBound: [UInt8]?

    package init(
        valueCount: Int64? = nil, nullCount: Int64? = nil, lowerBound: [UInt8]? = nil,
        upperBound: [UInt8]? = nil
    ) {
        self.valueCount = valueCount
        self.nullCount = nullCount
        self.lowerBound = lowerBound
        self.upperBound = upperBound
    }
}
