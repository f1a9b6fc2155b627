internal import Bytes
internal import Compression
internal import Cryptography
internal import TextFormats

/// The positions of a segment's chunks in its `.log` object.
///
/// All chunks except the last chunk hold `chunkSize` bytes of the segment. Encryption adds a constant number of bytes
/// to each chunk, so only the index of a compressed segment needs the size of each chunk.
struct ChunkIndex: Hashable, Sendable {
    /// The maximum size in bytes of a chunk that must be decoded as a whole.
    static let chunkSizeMax = 128 << 20
    /// The maximum number of chunks of a compressed segment.
    static let compressedChunksMax = 1 << 20

    let chunkSize: Int
    let segmentSize: Int
    /// The number of bytes that encryption adds to each chunk.
    private let overhead: Int
    /// The end position of each chunk in the object, or nil if the segment is not compressed.
    private let compressedEnds: [Int64]?

    /// - Parameter compressedSizes: The stored size of each chunk, or nil if the segment is not compressed.
    init(chunkSize: Int, segmentSize: Int, isEncrypted: Bool, compressedSizes: [Int]?) {
        self.chunkSize = chunkSize
        self.segmentSize = segmentSize
        overhead = isEncrypted ? AES256GCM.overhead : 0
        var end: Int64 = 0
        compressedEnds = compressedSizes?.map { size in
            end += Int64(size)
            return end
        }
    }

    var count: Int { (segmentSize + chunkSize - 1) / chunkSize }
    var isCompressed: Bool { compressedEnds != nil }
    var memorySize: Int { (compressedEnds?.count ?? 0) * MemoryLayout<Int64>.size }

    /// Returns the chunks that contain the bytes in `range`, which must be a non-empty part of the segment.
    func chunks(covering range: Range<Int>) -> Range<Int> {
        range.lowerBound / chunkSize..<(range.upperBound - 1) / chunkSize + 1
    }

    /// Returns the byte range of the original segment that a chunk holds.
    func segmentRange(of chunk: Int) -> Range<Int> {
        chunk * chunkSize..<min((chunk + 1) * chunkSize, segmentSize)
    }

    /// Returns the byte range of the object in which the given consecutive chunks are stored.
    func storedRange(of chunks: Range<Int>) -> Range<Int64> {
        storedPosition(of: chunks.lowerBound)..<storedPosition(of: chunks.upperBound)
    }

    private func storedPosition(of chunk: Int) -> Int64 {
        guard let compressedEnds else {
            return Int64(min(chunk * chunkSize, segmentSize) + chunk * overhead)
        }
        return chunk == 0 ? 0 : compressedEnds[chunk - 1]
    }

    private func storedSize(of chunk: Int) -> Int { storedRange(of: chunk..<chunk + 1).count }
    private var finalStoredSize: Int { count == 0 ? 0 : storedSize(of: count - 1) }
}

// MARK: - The manifest's member `chunkIndex`

extension ChunkIndex {
    func json() throws(CompressionError) -> JSONValue {
        let common: JSONValue = [
            "type": isCompressed ? "variable" : "fixed", "originalChunkSize": chunkSize,
            "originalFileSize": segmentSize,
        ]
        guard isCompressed else {
            return common.merging([
                "transformedChunkSize": chunkSize + overhead,
                "finalTransformedChunkSize": finalStoredSize,
            ])
        }
        let sizes = Self.encodeSizes((0..<count).map(storedSize))
        return common.merging([
            "transformedChunks": try CompressionCodec.zstd.compress(sizes).base64
        ])
    }

    /// Decodes an index, and checks that its sizes are consistent with each other and with the segment's compression
    /// and encryption.
    init(json: JSONValue?, isCompressed: Bool, isEncrypted: Bool) throws(MalformedData) {
        let chunkSize = try manifestSize("originalChunkSize", in: json)
        let segmentSize = try manifestSize("originalFileSize", in: json)
        guard chunkSize > 0,
            min(chunkSize, segmentSize) <= Self.chunkSizeMax || !(isCompressed || isEncrypted)
        else { throw MalformedData("its chunk size of \(chunkSize) bytes is not supported") }
        guard json?["type"]?.string == (isCompressed ? "variable" : "fixed") else {
            throw MalformedData("the type of its chunk index does not match its compression")
        }
        let sizes =
            isCompressed ? try Self.decodeSizes(base64: json?["transformedChunks"]?.string) : nil
        self.init(
            chunkSize: chunkSize, segmentSize: segmentSize, isEncrypted: isEncrypted,
            compressedSizes: sizes)
        let isConsistent: Bool
        if let sizes {
            // Zstandard can make incompressible data slightly larger, but never by more than this margin.
            let largest = min(chunkSize, segmentSize)
            let possibleSizes = 1...largest + largest / 128 + 1_024
            isConsistent = sizes.count == count && sizes.allSatisfy(possibleSizes.contains)
        } else {
            let regular = try manifestSize("transformedChunkSize", in: json)
            let final = try manifestSize("finalTransformedChunkSize", in: json)
            isConsistent = regular == chunkSize + overhead && final == finalStoredSize
        }
        guard isConsistent else {
            throw MalformedData("the sizes of its chunks do not match the size of its segment")
        }
    }

    /// Encodes the chunk sizes in three parts: their count, all sizes but the last, and the last size. The sizes in the
    /// second part are stored as differences from their minimum, in as few bytes as possible.
    private static func encodeSizes(_ sizes: [Int]) -> SharedBytes {
        var writer = ByteWriter()
        writer.int32(Int32(sizes.count))
        let regular = sizes.dropLast()
        if let base = regular.min(), let largest = regular.max() {
            let width = max((Int.bitWidth - (largest - base).leadingZeroBitCount + 7) / 8, 1)
            writer.int32(Int32(base))
            writer.int8(Int8(width))
            for size in regular {
                for byte in (0..<width).reversed() {
                    writer.integer(UInt8(truncatingIfNeeded: (size - base) >> (8 * byte)))
                }
            }
        }
        if let last = sizes.last { writer.int32(Int32(last)) }
        return writer.finish()
    }

    private static func decodeSizes(base64 text: String?) throws(MalformedData) -> [Int] {
        let malformed = MalformedData("its list of chunk sizes is malformed")
        guard let compressed = text.flatMap({ SharedBytes(base64: $0) }) else { throw malformed }
        var reader: ByteReader
        do {
            let sizeMax = 16 + 4 * compressedChunksMax
            reader = ByteReader(try CompressionCodec.zstd.decompress(compressed, limit: sizeMax))
        } catch { throw MalformedData("\(malformed.reason) (\(error))") }
        let sizes: [Int]?
        do { sizes = try readSizes(from: &reader) } catch {
            throw MalformedData("\(malformed.reason) (\(error))")
        }
        guard let sizes else { throw malformed }
        return sizes
    }

    /// Reads the chunk sizes that `encodeSizes` has written. Returns nil if the number of chunks or the number of bytes
    /// per size is out of range.
    private static func readSizes(from reader: inout ByteReader) throws(DecodeError) -> [Int]? {
        let count = Int(try reader.int32())
        guard (0...compressedChunksMax).contains(count) else { return nil }
        var sizes: [Int] = []
        if count > 1 {
            let (base, width) = (Int(try reader.int32()), Int(try reader.int8()))
            guard (1...4).contains(width) else { return nil }
            for _ in 1..<count {
                var difference = 0
                for _ in 0..<width {
                    let byte: UInt8 = try reader.integer()
                    difference = difference << 8 | Int(byte)
                }
                sizes.append(base + difference)
            }
        }
        if count > 0 { sizes.append(Int(try reader.int32())) }
        try reader.finish()
        return sizes
    }
}

/// Returns a member of a manifest that is a size or a position, which is a non-negative 32-bit integer.
func manifestSize(_ name: String, in json: JSONValue?) throws(MalformedData) -> Int {
    guard let size = json?[name]?.number.flatMap({ Int32($0.text) }), size >= 0 else {
        throw MalformedData("its member \(name) is missing or is not a size")
    }
    return Int(size)
}
