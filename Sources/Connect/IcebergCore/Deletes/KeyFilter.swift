package import IcebergFormat
package import Parquet

/// A test of whether the metrics of a data file admit any key of a set (Java's `InclusiveMetricsEvaluator`).
package struct KeyFilter: Sendable {
    private struct Column {
        let field: IcebergField
        let hasNull: Bool
        /// The values other than null, in the single-value encoding and in ascending order.
        let values: [[UInt8]]

        func mayMatch(_ metrics: ColumnMetrics) -> Bool {
            if hasNull, metrics.nullCount != 0 { return true }
            var (low, high) = (0, values.count)
            while let lower = metrics.lowerBound, low < high {
                let middle = (low + high) / 2
                if SingleValue.compare(values[middle], lower, as: field.type) == -1 {
                    low = middle + 1
                } else {
                    high = middle
                }
            }
            guard low < values.count else { return false }
            guard let upper = metrics.upperBound else { return true }
            return SingleValue.compare(values[low], upper, as: field.type) != 1
        }
    }

    private var columns: [Column] = []

    /// Creates a filter in linear time if the keys are in ascending order, as those of a snapshot are.
    package init(keys: [ParquetKey], columns: KeyColumns) {
        let fields = columns.fields
        // Bounds exclude NaN, so a floating-point column excludes no file.
        for (index, field) in fields.enumerated()
        where field.type != .float && field.type != .double {
            let values = keys.compactMap { $0.value(followedBy: fields.count - 1 - index) }.sorted {
                SingleValue.compare($0, $1, as: field.type) == -1
            }
            self.columns.append(
                Column(field: field, hasNull: values.count < keys.count, values: values))
        }
    }

    /// Returns false only if the file has none of the keys. A missing or malformed bound excludes nothing.
    ///
    /// - Parameter isSinkFile: True if the sink has written the file. Java merges the UUID bounds of row groups with a
    ///   signed comparison, so the UUID bounds of other files exclude nothing.
    package func mayMatch(_ file: DataFile, isSinkFile: Bool = false) -> Bool {
        columns.allSatisfy { column in
            if column.field.type == .uuid, !isSinkFile { return true }
            return file.metrics[column.field.id].map(column.mayMatch) ?? true
        }
    }
}
