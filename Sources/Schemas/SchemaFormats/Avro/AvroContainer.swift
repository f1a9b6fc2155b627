/// An incremental writer of an Avro object container file. The file is the concatenation of all bytes that the
/// methods return. Equal input gives equal bytes.
public struct AvroContainerWriter: Sendable {
    /// The uncompressed size at which a block ends. The value is the default sync interval of Avro's Java library.
    private static let blockBytes = 64_000
    /// The number of records at which a block ends, because a record may occupy no bytes.
    private static let blockRecordsMax = 10_000

    private let codec: AvroCodec
    private let syncMarker: [UInt8]
    /// The file header. It becomes empty once `append` or `flush` has returned it.
    private var header = Array("Obj\u{1}".utf8)
    private var block: [UInt8] = []
    private var blockRecords = 0

    /// The number of buffered bytes that the writer has not returned yet.
    public var bufferedBytes: Int { header.count + block.count }

    /// Creates a writer. `syncMarker` is the 16 bytes that separate the blocks, and should be unlikely to occur in the
    /// data. `metadata` has the application's entries of the file header.
    ///
    /// - Throws: ``SchemaError`` if the schema and its references are nested too deeply.
    public init(
        schema: AvroSchema, codec: AvroCodec, syncMarker: [UInt8], metadata: [String: String] = [:]
    ) throws(SchemaError) {
        precondition(
            syncMarker.count == 16, "The sync marker of an Avro container file must have 16 bytes.")
        guard let text = schema.selfContainedText else {
            throw SchemaError(
                "The schema and its references are nested too deeply for a container file.")
        }
        self.codec = codec
        self.syncMarker = syncMarker
        header.appendLong(2 + metadata.count)
        for entry in ["avro.schema", text, "avro.codec", codec.rawValue] {
            header.appendLengthPrefixed(entry.utf8)
        }
        for (key, value) in metadata.sorted(by: { $0.key < $1.key }) {
            header.appendLengthPrefixed(key.utf8)
            header.appendLengthPrefixed(value.utf8)
        }
        header += [0] + syncMarker
    }

    /// Adds a record, and returns the next bytes of the file, which are empty unless a block is complete.
    ///
    /// - Parameter record: The binary encoding that `AvroSchema.append(_:to:)` produced with the file's schema.
    /// - Throws: ``PayloadError`` if a block cannot be compressed.
    public mutating func append(_ record: [UInt8]) throws(PayloadError) -> [UInt8] {
        block += record
        blockRecords += 1
        return block.count >= Self.blockBytes || blockRecords >= Self.blockRecordsMax
            ? try flush() : []
    }

    /// Ends the current block and returns the bytes that are still buffered. The file is valid after each call.
    ///
    /// - Throws: ``PayloadError`` if a block cannot be compressed.
    public mutating func flush() throws(PayloadError) -> [UInt8] {
        var output = header
        if blockRecords > 0 {
            output.appendLong(blockRecords)
            output.appendLengthPrefixed(try codec.compress(block))
            output += syncMarker
        }
        header = []
        block.removeAll(keepingCapacity: true)
        blockRecords = 0
        return output
    }
}
