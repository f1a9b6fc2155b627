/// The reader of the entries of one column chunk. Only `loadRow` waits for bytes, so rows are assembled synchronously.
struct ColumnReader: Sendable {
    let column: ProjectedColumn
    private var source: PageReader
    /// The loaded pages, of which the first has the current entry. A row with a list can span several pages.
    private var pages: [DataPage] = []
    private var pagesSize = 0
    /// The number of rows that start in the loaded pages and have not been started by `startRow`.
    private var rowStartCount = 0
    /// The levels of the current entry, or nil if all loaded entries have been consumed.
    private(set) var levels: (repetition: Int, definition: Int)?

    init(_ column: ProjectedColumn, source: PageReader) {
        (self.column, self.source) = (column, source)
    }

    var memorySize: Int { source.memorySize + pagesSize }
    var isAtEnd: Bool { levels == nil && source.entryCount == 0 }

    /// The number of rows that are loaded completely. The last row of a repeated column may continue in the next page.
    var loadedRowCount: Int {
        column.position.repetitionLevel > 0 && source.entryCount > 0
            ? max(rowStartCount - 1, 0) : rowStartCount
    }

    /// Loads pages until a whole row is loaded, using at most `bytesMax` bytes of memory.
    mutating func loadRow(from file: ParquetFile, bytesMax: Int) throws {
        while loadedRowCount == 0 {
            guard source.entryCount > 0 else { throw ParquetError.inconsistentLevels }
            let page = try source.next(from: file, bytesMax: bytesMax - pagesSize)
            if column.position.repetitionLevel == 0 {
                rowStartCount += page.entryCount
            } else {
                var levels = page.repetitionLevels
                for _ in 0..<page.entryCount where try levels.next() == 0 { rowStartCount += 1 }
            }
            pages.append(page)
            pagesSize += page.memorySize
            if levels == nil { try advance() }
        }
    }

    mutating func startRow() throws(ParquetError) {
        guard levels?.repetition == 0, rowStartCount > 0 else { throw .inconsistentLevels }
        rowStartCount -= 1
    }

    /// Whether the current entry has a value.
    var hasValue: Bool { levels?.definition == Int(column.position.definitionLevel) }

    /// Appends the converted value of the current entry to `output`, and advances.
    mutating func appendValue(to output: inout [UInt8]) throws(ParquetError) {
        let start = output.count
        guard hasValue, try pages[0].values?.appendNext(to: &output) != nil else {
            throw .inconsistentLevels
        }
        try column.type?.convert(&output, from: start)
        try advance()
    }

    /// Moves to the next entry without decoding a value.
    mutating func advance() throws(ParquetError) {
        while !pages.isEmpty, pages[0].entryCount == 0 {
            pagesSize -= pages.removeFirst().memorySize
        }
        guard !pages.isEmpty else { return levels = nil }
        pages[0].entryCount -= 1
        let (repetition, definition) = (
            try pages[0].repetitionLevels.next(), try pages[0].definitionLevels.next()
        )
        guard repetition <= column.position.repetitionLevel,
            definition <= column.position.definitionLevel
        else { throw .inconsistentLevels }
        levels = (repetition, definition)
    }
}

extension ParquetError {
    static let inconsistentLevels = corrupt("the levels of a column do not match its rows")
}
