package import ConnectAPI
package import IcebergFormat
package import Parquet

/// The rows of one schema and one partition spec that wait for their data files, grouped by partition.
package struct PartitionedRows: Sendable {
    package struct Group: Sendable {
        package let partition: PartitionTuple
        package fileprivate(set) var rows: [ParquetRow] = []
    }

    /// The memory that each column of a partition needs for the metrics of the partition's data file.
    private static let metricsBytesPerColumn = 256

    package let layout: DataFileLayout
    package let partitioner: Partitioner
    /// The partitions in the order of their first rows.
    package private(set) var groups: [Group] = []
    /// The memory that the rows have needed at most.
    package private(set) var memorySize = 0
    private var indices: [PartitionTuple: Int] = [:]

    package init(layout: DataFileLayout, partitioner: Partitioner) {
        (self.layout, self.partitioner) = (layout, partitioner)
    }

    /// Adds a row of values in the order of the schema. Throws an error of the kind `data` if the row does not fit.
    package mutating func add(_ values: [ParquetValue]) throws(ConnectError) {
        let (partition, row) = try encode(values)
        add(row, to: partition)
    }

    /// Adds a result of `encode`.
    mutating func add(_ row: ParquetRow, to partition: PartitionTuple) {
        let index =
            groups.last?.partition == partition
            ? groups.count - 1 : indices[partition] ?? groups.count
        if index == groups.count {
            indices[partition] = index
            groups.append(Group(partition: partition))
            memorySize += layout.parquetSchema.fieldCount * Self.metricsBytesPerColumn
        }
        groups[index].rows.append(row)
        memorySize += row.memorySize
    }

    /// Releases the last group, whose data file has been written.
    package mutating func removeLastGroup() { indices[groups.removeLast().partition] = nil }

    func encode(_ values: [ParquetValue]) throws(ConnectError) -> (PartitionTuple, ParquetRow) {
        let partition = try partition(of: values)
        do { return (partition, try ParquetRow(values, schema: layout.parquetSchema)) } catch {
            throw ConnectError(.data, "\(error)")
        }
    }

    func partition(of values: [ParquetValue]) throws(ConnectError) -> PartitionTuple {
        do { return try partitioner.partition(of: values) } catch {
            throw ConnectError(.data, "\(error)")
        }
    }
}
