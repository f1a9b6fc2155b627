/// A reader of an Avro object container file, which may be untrusted. The reader decompresses one block at a time.
package struct AvroContainerReader: Sendable {
    /// The maximum size of a block after decompression. Some writers put a whole file into one block.
    package static let blockBytesMax = 64 << 20
    package static let schemaBytesMax = 1 << 20
    package static let headerEntriesMax = 1_024
    private static let syncMarkerBytes = 16

    /// The schema with which the records were written.
    package let schema: AvroSchema
    /// The entries of the file header.
    package let metadata: [String: ArraySlice<UInt8>]
    private let codec: AvroCodec
    private let syncMarker: ArraySlice<UInt8>
    private var input: AvroBinaryInput

    /// Reads the header of a file.
    package init(_ bytes: [UInt8]) throws(PayloadError) {
        let magic = "Obj\u{1}".utf8
        guard bytes.starts(with: magic) else {
            throw PayloadError("The file is not an Avro container file.")
        }
        var input = AvroBinaryInput(bytes.dropFirst(magic.count))
        let metadata = try Self.readMetadata(from: &input)
        let codecName = metadata["avro.codec"].map {
            String(decoding: $0.prefix(64), as: UTF8.self)
        }
        guard let codec = AvroCodec(rawValue: codecName ?? "null") else {
            throw PayloadError("The Avro codec '\(codecName ?? "")' is not supported.")
        }
        guard let text = metadata["avro.schema"], text.count <= Self.schemaBytesMax else {
            throw PayloadError(
                "The Avro container file needs a schema of at most \(Self.schemaBytesMax) bytes.")
        }
        do {
            schema = try AvroSchema(parsing: String(decoding: text, as: UTF8.self), isNew: false)
        } catch {
            throw PayloadError("The schema of the Avro container file is invalid. \(error)")
        }
        syncMarker = try input.readBytes(Self.syncMarkerBytes)
        (self.metadata, self.codec, self.input) = (metadata, codec, input)
    }

    /// Returns the number of records in the next block and their binary encodings, or nil at the end of the file.
    ///
    /// The format has no trailer, so a file that was truncated between two blocks appears to be complete.
    package mutating func nextBlock() throws(PayloadError) -> (count: Int, bytes: [UInt8])? {
        guard input.remaining > 0 else { return nil }
        let count = try input.readLong()
        let block = try input.readLengthPrefixed()
        guard count >= 0, try input.readBytes(Self.syncMarkerBytes) == syncMarker else {
            throw PayloadError("A block of the Avro container file is corrupt.")
        }
        return (Int(count), try codec.decompress(block, limit: Self.blockBytesMax))
    }

    private static func readMetadata(from input: inout AvroBinaryInput) throws(PayloadError)
        -> [String: ArraySlice<UInt8>]
    {
        var metadata: [String: ArraySlice<UInt8>] = [:]
        var allowed = headerEntriesMax
        while case let count = try input.readBlockCount(), count > 0 {
            guard count <= allowed else {
                throw PayloadError(
                    "The header of the Avro container file has more than \(headerEntriesMax) entries."
                )
            }
            allowed -= count
            for _ in 0..<count {
                let key = try input.readLengthPrefixed().prefix(AvroLimits.nameBytesMax)
                metadata[String(decoding: key, as: UTF8.self)] = try input.readLengthPrefixed()
            }
        }
        return metadata
    }
}
