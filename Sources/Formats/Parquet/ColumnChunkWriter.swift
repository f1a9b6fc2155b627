internal import Bytes
internal import Compression

/// The writer of one column within one row group. It holds the chunk's compressed pages until the row group ends,
/// because the pages of a chunk must be adjacent in the file.
///
/// Pages use the dictionary until the dictionary is full, and plain encoding afterwards. If the dictionary does not
/// shrink the first page, the chunk has no dictionary. Parquet's Java library follows the same rules.
struct ColumnChunkWriter {
    /// The encodings of a Parquet page. The raw values are those of the enum `Encoding` in `parquet.thrift`.
    private enum Encoding: Int {
        case plain = 0
        case runLength = 3
        case dictionary = 8
    }

    /// The target size of a page in bytes. Once the page's plain-encoded values reach this size, the next row starts a
    /// new page. Confluent's S3 sink uses the same page size.
    private static let pageBytes = 64 << 10
    /// The number of entries after which the next row starts a new page. Unlike `pageBytes`, this limit counts nulls.
    private static let pageEntries = 20_000

    private let column: ColumnDescriptor
    private let codec: ParquetCodec
    private(set) var statistics: ColumnStatistics
    private var dictionary = ColumnDictionary()
    private var isDictionaryActive: Bool
    private var hasDictionaryPages = false

    private var pages: [[UInt8]] = []
    private var pagesSize = 0
    /// The size that the completed pages and their headers have without compression.
    private var uncompressedSize = 0
    private(set) var entryCount = 0

    // The levels and the values of the open page. The statistics and the dictionary get the values when the page ends.
    private var repetitionLevels: [UInt8] = []
    private var definitionLevels: [UInt8] = []
    private var plainValues: [UInt8] = []

    /// Whether the chunk has a decimal with more digits than `ParquetDecimalType.portablePrecision`.
    var hasWideDecimal: Bool {
        guard case .decimal(let decimal) = column.type, decimal.prefersPortablePrecision,
            let (min, max) = statistics.extremesWithSignedZeros
        else { return false }
        return [min, max].contains {
            !UnscaledDecimal($0[...]).fits(precision: ParquetDecimalType.portablePrecision)
        }
    }

    init(_ column: ColumnDescriptor, codec: ParquetCodec) {
        self.column = column
        self.codec = codec
        statistics = ColumnStatistics(type: column.type)
        isDictionaryActive = column.type != .boolean
    }

    /// The allocated memory in bytes, without the size of this struct.
    var memorySize: Int {
        pagesSize + repetitionLevels.capacity + definitionLevels.capacity + plainValues.capacity
            + dictionary.memorySize + statistics.memorySize
    }

    /// Appends one value or null to the column. `value` is ignored if `entry` represents a null.
    mutating func append(_ entry: ParquetRow.Entry, value: ArraySlice<UInt8>) throws(ParquetError) {
        if entry.repetitionLevel == 0,
            plainValues.count >= Self.pageBytes || definitionLevels.count >= Self.pageEntries
        {
            try endPage()
        }
        entryCount += 1
        if column.position.repetitionLevel > 0 { repetitionLevels.append(entry.repetitionLevel) }
        definitionLevels.append(entry.definitionLevel)
        guard entry.definitionLevel == column.position.definitionLevel else {
            statistics.nullCount += 1
            return
        }
        if column.type.physicalType == .byteArray {
            plainValues.appendLittleEndian(UInt64(value.count), count: 4)
        }
        plainValues += value
    }

    /// Appends the encoded column chunk, which must not be empty, to `output`. The writer cannot be used afterwards.
    ///
    /// - Parameter offset: The position of the chunk in the file.
    /// - Returns: The `ColumnChunk` struct of the footer, and the chunk's size without compression.
    mutating func finish(at offset: Int, into output: inout [UInt8]) throws(ParquetError) -> (
        metadata: ThriftValue, uncompressedSize: Int
    ) {
        try endPage()
        var dictionaryPage: [UInt8] = []
        if hasDictionaryPages {
            let header = ThriftValue.fields([
                1: .i32(dictionary.count), 2: .i32(Encoding.plain.rawValue),
            ])
            dictionaryPage = try makePage(SharedBytes(dictionary.page), dictionaryHeader: header)
        }
        output += dictionaryPage
        for page in pages { output += page }
        let encodings: [Encoding] =
            [.plain, .runLength] + (hasDictionaryPages ? [.dictionary] : [])
        let metadata = ThriftValue.fields([
            1: .i32(column.type.physicalType.rawValue),
            2: .list(encodings.map { .i32($0.rawValue) }),
            3: .list(column.position.path.map(ThriftValue.string)),
            4: .i32(codec.rawValue),
            5: .i64(entryCount),
            6: .i64(uncompressedSize),
            7: .i64(dictionaryPage.count + pagesSize),
            9: .i64(offset + dictionaryPage.count),
            11: hasDictionaryPages ? .i64(offset) : nil,
            12: statistics.thriftStruct,
        ])
        return (.fields([2: .i64(0), 3: metadata]), uncompressedSize)
    }

    private mutating func stopUsingDictionary() {
        isDictionaryActive = false
        if !hasDictionaryPages { dictionary = ColumnDictionary() }
    }

    /// Encodes and compresses the open page as a data page of version 1.
    private mutating func endPage() throws(ParquetError) {
        let values = PlainValues(plainValues, of: column.type)
        statistics.updateBounds(with: values)
        var body = ByteWriter()
        Self.writeLevels(repetitionLevels, maximum: column.position.repetitionLevel, to: &body)
        Self.writeLevels(definitionLevels, maximum: column.position.definitionLevel, to: &body)
        let encoding = write(values, to: &body)
        let header = ThriftValue.fields([
            1: .i32(definitionLevels.count), 2: .i32(encoding.rawValue),
            3: .i32(Encoding.runLength.rawValue), 4: .i32(Encoding.runLength.rawValue),
        ])
        let page = try makePage(body.finish(), dataHeader: header)
        pages.append(page)
        pagesSize += page.count
        // The buffers are freed, because one large row could have made them large.
        (repetitionLevels, definitionLevels, plainValues) = ([], [], [])
    }

    private static func writeLevels(_ levels: [UInt8], maximum: UInt8, to body: inout ByteWriter) {
        guard maximum > 0 else { return }
        let encoded = HybridEncoding.encode(
            levels, bitWidth: HybridEncoding.bitWidth(for: Int(maximum)))
        // `ByteWriter` writes integers in big-endian order, and Parquet needs little-endian order.
        body.uint32(UInt32(encoded.count).byteSwapped)
        body.bytes(encoded)
    }

    private mutating func write(_ values: PlainValues, to body: inout ByteWriter) -> Encoding {
        if isDictionaryActive, let dictionaryIndexes = dictionary.indexes(of: values) {
            let bitWidth = max(HybridEncoding.bitWidth(for: max(dictionary.count - 1, 0)), 1)
            let indexes = HybridEncoding.encode(dictionaryIndexes, bitWidth: bitWidth)
            if hasDictionaryPages || indexes.count + dictionary.page.count < plainValues.count {
                hasDictionaryPages = true
                body.integer(UInt8(bitWidth))
                body.bytes(indexes)
                return .dictionary
            }
        }
        // Some readers fail if a dictionary-encoded page follows a plain page.
        stopUsingDictionary()
        if column.type == .boolean {
            HybridEncoding.packBits(plainValues[...], bitWidth: 1, to: &body)
        } else {
            body.bytes(plainValues)
        }
        return .plain
    }

    /// Returns a `PageHeader` followed by the compressed body. The caller passes exactly one of the two headers.
    private mutating func makePage(
        _ body: SharedBytes, dataHeader: ThriftValue? = nil, dictionaryHeader: ThriftValue? = nil
    ) throws(ParquetError) -> [UInt8] {
        let compressed = try codec.compress(body)
        let checksum = Int32(bitPattern: RawCompression.crc32(compressed))
        var page = ThriftValue.fields([
            1: .i32(dictionaryHeader == nil ? 0 : 2), 2: .i32(body.count),
            3: .i32(compressed.count), 4: .i32(Int(checksum)), 5: dataHeader, 7: dictionaryHeader,
        ]).encoded
        uncompressedSize += page.count + body.count
        page.reserveCapacity(page.count + compressed.count)
        page += compressed.array
        return page
    }
}
