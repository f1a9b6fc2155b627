/// A reader of the rows of a Parquet file, which holds about one page and the dictionary of each projected column.
///
/// ```swift
/// let file = try ParquetFile(size: bytes.count) { Array(bytes[$0]) }
/// var rows = try ParquetRowReader(file, fields: [ParquetField("id", .scalar(.int64), id: 1)])
/// while let row = try rows.next() { print(row) }
/// ```
///
/// The reader must not be used after it has thrown an error.
package struct ParquetRowReader {
    /// The maximum size of the loaded pages and dictionaries of all columns. It admits the largest `ParquetRow`.
    static let memoryMax = ParquetRow.bytesMax + (32 << 20)
    /// The size of the ranges of all columns together, above which each column requests smaller ranges.
    private static let readAheadBytes = 16 << 20

    private let file: ParquetFile
    private let root: ProjectedField
    private let projectedColumns: [ProjectedColumn]
    private var columns: [ColumnReader] = []
    private var rowGroups: ArraySlice<ByteCursor>
    private var rowGroupEnd = 0
    /// The position up to which every column has its rows loaded.
    private var loadedEnd = 0
    private var scratch: [UInt8] = []
    private var rowBytes = 0
    /// The position in the file of the next row.
    package private(set) var position = 0

    /// Creates a reader of `fields`. A field that the file lacks has the value for its ID in `defaults`, or is null.
    package init(_ file: ParquetFile, fields: [ParquetField], defaults: [Int32: ParquetValue] = [:])
        throws(ParquetError)
    {
        var projection = Projection(matchesByID: file.matchesByID, defaults: defaults)
        root = try projection.project(.group(fields), isOptional: false, from: file.root)
        (self.file, projectedColumns, rowGroups) = (file, projection.columns, file.rowGroups[...])
    }

    /// Returns the values of the requested fields in the next row, or nil at the end of the file.
    package mutating func next() throws -> [ParquetValue]? {
        if position == loadedEnd, try !loadRows() { return nil }
        try startRow()
        return try readFields(of: root)
    }

    /// Calls `body` with the position and the key of each remaining row. The key consists of the requested scalar
    /// fields in depth-first order, which must not be in a list or a map. The scan does not allocate for each row.
    package mutating func scanKeys(_ body: (_ position: Int, ParquetKey) throws -> Void)
        throws
    {
        var key = ParquetKey([])
        var parts: [KeyPart] = []
        try Self.appendKeyParts(of: root, to: &parts)
        while true {
            if position == loadedEnd, try !loadRows() { return }
            try startRow()
            key.bytes.removeAll(keepingCapacity: true)
            for part in parts { try append(part, to: &key) }
            try body(position - 1, key)
        }
    }

    private enum KeyPart {
        case column(Int)
        case constant(ParquetKey)
        /// A column of which only the levels are read.
        case skipped(Int, repetitionLevel: UInt8)
    }

    private static func appendKeyParts(of field: ProjectedField, to parts: inout [KeyPart])
        throws(ParquetError)
    {
        switch field.kind {
        case .list, .constant(.group), .constant(.list):
            throw ParquetError("A key must consist of scalar fields.")
        case .constant(let value): parts.append(.constant(ParquetKey([value])))
        case .scalar: parts.append(.column(field.columns.lowerBound))
        case .group:
            for child in field.children { try appendKeyParts(of: child, to: &parts) }
            if field.children.allSatisfy(\.columns.isEmpty) {
                parts.append(
                    .skipped(
                        field.columns.lowerBound, repetitionLevel: field.position.repetitionLevel))
            }
        }
    }

    private mutating func append(_ part: KeyPart, to key: inout ParquetKey) throws(ParquetError) {
        switch part {
        case .constant(let constant): key.bytes += constant.bytes
        case .skipped(let index, let level): try skipEntries(ofColumn: index, above: level)
        case .column(let index):
            let start = columns[index].hasValue ? key.bytes.count : nil
            if start == nil {
                try columns[index].advance()
            } else {
                try columns[index].appendValue(to: &key.bytes)
            }
            key.endValue(from: start)
        }
    }

    /// Loads at least one row of each column. Returns false at the end of the file.
    private mutating func loadRows() throws -> Bool {
        while position == rowGroupEnd {
            guard try startRowGroup() else { return false }
        }
        var memorySize = columns.reduce(0) { $0 + $1.memorySize }
        var count = rowGroupEnd - position
        for index in columns.indices {
            memorySize -= columns[index].memorySize
            try columns[index].loadRow(from: file, bytesMax: Self.memoryMax - memorySize)
            memorySize += columns[index].memorySize
            count = min(count, columns[index].loadedRowCount)
        }
        loadedEnd = position + count
        return true
    }

    private mutating func startRowGroup() throws(ParquetError) -> Bool {
        guard columns.allSatisfy(\.isAtEnd) else { throw .inconsistentLevels }
        columns = []
        guard var cursor = rowGroups.popFirst() else {
            guard position == file.rowCount else { throw .corrupt("rows are missing") }
            return false
        }
        let rowGroup = try ThriftStruct(&cursor)
        rowGroupEnd += try rowGroup.count(3)
        guard rowGroupEnd <= file.rowCount else { throw .corrupt("a row group has too many rows") }
        guard rowGroupEnd > position else { return true }
        let chunks = try rowGroup.elements(1)
        let rangeBytes = min(ParquetFile.rangeBytes, Self.readAheadBytes / projectedColumns.count)
        for column in projectedColumns {
            guard column.index < chunks.count else { throw .corrupt("a column chunk is missing") }
            let pages = try PageReader(
                column, chunk: chunks[column.index], fileSize: file.size, rangeBytes: rangeBytes)
            columns.append(ColumnReader(column, source: pages))
        }
        return true
    }

    private mutating func startRow() throws(ParquetError) {
        for index in columns.indices { try columns[index].startRow() }
        (position, rowBytes) = (position + 1, 0)
    }

    private mutating func read(_ field: ProjectedField) throws(ParquetError) -> ParquetValue {
        rowBytes += MemoryLayout<ParquetValue>.stride
        guard rowBytes <= Self.memoryMax else {
            throw .unsupported("a row of more than \(Self.memoryMax) bytes")
        }
        if try skipIfAbsent(field.position, in: field.columns) {
            guard field.isOptional else {
                throw ParquetError(
                    "\(field.position.fieldDescription) is null, but is not optional.")
            }
            return .null
        }
        switch field.kind {
        case .constant(let value): return value
        case .scalar(let type):
            scratch.removeAll(keepingCapacity: true)
            try columns[field.columns.lowerBound].appendValue(to: &scratch)
            rowBytes += scratch.count
            return try type.value(scratch)
        case .group: return .group(try readFields(of: field))
        case .list(let repeated):
            if try skipIfAbsent(repeated, in: field.columns) { return .list([]) }
            var elements: [ParquetValue] = []
            repeat {
                elements.append(try read(field.children[0]))
            } while columns[field.columns.lowerBound].levels?.repetition
                == Int(repeated.repetitionLevel)
            return .list(elements)
        }
    }

    private mutating func readFields(of group: ProjectedField) throws(ParquetError)
        -> [ParquetValue]
    {
        var values: [ParquetValue] = []
        values.reserveCapacity(group.children.count)
        for child in group.children { values.append(try read(child)) }
        // A key path is resolved at run time here, which is too slow for each row.
        if group.children.allSatisfy({ $0.columns.isEmpty }) {
            try skipEntries(
                ofColumn: group.columns.lowerBound, above: group.position.repetitionLevel)
        }
        return values
    }

    /// Consumes one entry of each column and returns true if the field at `position` is null or has no element.
    private mutating func skipIfAbsent(_ position: SchemaPosition, in indexes: Range<Int>)
        throws(ParquetError) -> Bool
    {
        guard let first = indexes.first else { return false }
        guard let level = columns[first].levels?.definition else { throw .inconsistentLevels }
        guard level < position.definitionLevel else { return false }
        for index in indexes {
            guard columns[index].levels?.definition == level else { throw .inconsistentLevels }
            try columns[index].advance()
        }
        return true
    }

    /// Consumes the current entry, and the following entries that repeat a field deeper than `level`.
    private mutating func skipEntries(ofColumn index: Int, above level: UInt8) throws(ParquetError)
    {
        repeat { try columns[index].advance() } while columns[index].levels?.repetition ?? 0 > level
    }
}
