internal import Compression
internal import TextFormats

/// The deleted rows of one data file as a `deletion-vector-v1` blob in a Puffin file (format version 3).
package enum DeletionVector {
    private static let puffinMagic = Array("PFA1".utf8)
    private static let blobMagic: [UInt8] = [0xD1, 0xD3, 0x39, 0x64]
    /// The field ID of the metadata column `_pos`.
    private static let positionFieldID = 2_147_483_645
    /// The maximum size of a blob, which admits every `RowPositions`.
    private static let blobBytesMax = RowPositions.rowsMax / 8 + (1 << 20)

    /// Returns a Puffin file with one vector for each data file, and the descriptions of the vectors in the same order.
    package static func write(
        _ deletes: [(dataFile: DataFile, positions: RowPositions)], path: String
    ) -> (bytes: [UInt8], files: [DataFile]) {
        var bytes = puffinMagic
        var (files, blobs): ([DataFile], [JSONValue]) = ([], [])
        for (dataFile, positions) in deletes {
            let (offset, count) = (bytes.count, positions.count)
            let body = blobMagic + RoaringBitmap.encode(positions)
            bytes += UInt32(body.count).littleEndianBytes.reversed()
            bytes += body
            bytes += RawCompression.crc32(of: body[...]).littleEndianBytes.reversed()
            var file = DataFile(
                content: .positionDeletes, path: path, format: .puffin, recordCount: Int64(count),
                fileSizeInBytes: 0)
            (file.specID, file.partition) = (dataFile.specID, dataFile.partition)
            file.referencedDataFile = dataFile.path
            (file.contentOffset, file.contentSizeInBytes) = (
                Int64(offset), Int64(bytes.count - offset)
            )
            files.append(file)
            blobs.append(blobMetadata(offset..<bytes.count, dataFile: dataFile.path, count: count))
        }
        let footer = Array(object(["blobs": .array(blobs)]).text().utf8)
        let flags = UInt32(0)
        for part in [
            puffinMagic, footer, UInt32(footer.count).littleEndianBytes, flags.littleEndianBytes,
            puffinMagic,
        ] {
            bytes += part
        }
        for index in files.indices { files[index].fileSizeInBytes = Int64(bytes.count) }
        return (bytes, files)
    }

    /// Returns the range of a vector's blob in its Puffin file.
    static func blobRange(of file: DataFile) throws(IcebergError) -> Range<Int> {
        guard let offset = file.contentOffset, let size = file.contentSizeInBytes,
            (12...Int64(blobBytesMax)).contains(size),
            offset >= 0, offset <= Int64.max - size
        else {
            throw IcebergError("A deletion vector in \(file.path) has an invalid offset or size.")
        }
        return Int(offset)..<Int(offset + size)
    }

    static func decode(_ blob: [UInt8], of file: DataFile) throws(IcebergError) -> RowPositions {
        let body = blob.dropFirst(4).dropLast(4)
        guard body.starts(with: blobMagic),
            UInt32(littleEndianBytes: blob.prefix(4))?.byteSwapped == UInt32(exactly: body.count),
            UInt32(littleEndianBytes: blob.suffix(4))?.byteSwapped == RawCompression.crc32(of: body)
        else {
            throw IcebergError(
                "A deletion vector in \(file.path) has the wrong length or checksum.")
        }
        let positions = try RoaringBitmap.decode(body.dropFirst(blobMagic.count))
        guard positions.count == file.recordCount else {
            throw IcebergError(
                "A deletion vector in \(file.path) has another cardinality than its manifest declares."
            )
        }
        return positions
    }

    private static func blobMetadata(_ range: Range<Int>, dataFile: String, count: Int) -> JSONValue
    {
        func number(_ value: Int) -> JSONValue { .number(JSONNumber(value)) }
        // The snapshot is not known yet, so the specification requires -1 for its ID and its sequence number.
        return object([
            "type": .string("deletion-vector-v1"), "fields": .array([number(positionFieldID)]),
            "snapshot-id": number(-1), "sequence-number": number(-1),
            "offset": number(range.lowerBound), "length": number(range.count),
            "properties": object([
                "referenced-data-file": .string(dataFile), "cardinality": .string(String(count)),
            ]),
        ])
    }

    private static func object(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        .object(members.map { JSONValue.Member(name: $0.key, value: $0.value) })
    }
}
