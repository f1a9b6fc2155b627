internal import Bytes
internal import Model
internal import Records

/// A downloaded byte range of a remote segment, ready to be sent to consumers.
///
/// The download thread verifies the checksums, so that the event loop need not read the bytes. That thread also copies
/// the range into small buffers. A response refers to only the buffers that it needs, and therefore does not keep the
/// whole download in memory (docs/design/tiered-storage.md).
struct DownloadedRecords: Sendable {
    private struct Piece: Sendable {
        let positions: Range<Int>
        /// The bytes, which share their buffer with no other piece.
        let bytes: SharedBytes

        func slice(at wanted: Range<Int>) -> SharedBytes {
            let start = wanted.lowerBound - positions.lowerBound
            return bytes[start..<start + wanted.count]
        }
    }

    /// The maximum number of chunks that are verified separately. More chunks are joined first, because a batch that
    /// spans two chunks stays unverified.
    private static let chunksMax = 8
    /// The number of checksum mismatches after which the verification of a chunk ends. The limit bounds the work for
    /// record values that resemble batch headers.
    private static let mismatchesMax = 4

    /// The positions of the bytes in the segment.
    let positions: Range<Int>
    private let pieces: [Piece]
    /// The positions at which a batch with a valid checksum starts, in ascending order.
    private let verifiedPositions: [Int32]

    /// Verifies and copies a download. Never call this initializer on an event loop.
    ///
    /// - Parameters:
    ///   - chunks: The consecutive bytes of the segment from the position `start` on.
    ///   - offsets: The offsets of the whole segment.
    ///   - pieceBytes: The maximum size of one buffer.
    ///   - pool: The source of the buffers.
    init(
        _ chunks: [SharedBytes], at start: Int, offsets: Range<Offset>, pieceBytes: Int,
        pool: BufferPool
    ) {
        let parts = chunks.count > Self.chunksMax ? [SharedBytes(joining: chunks)] : chunks
        var pieces: [Piece] = []
        var verified: [Int32] = []
        var position = start
        for part in parts {
            for index in Self.validBatches(in: part, offsets: offsets) {
                verified.append(Int32(position + index))
            }
            for bytes in pool.copy(part, inPiecesOf: pieceBytes) {
                pieces.append(Piece(positions: position..<position + bytes.count, bytes: bytes))
                position += bytes.count
            }
        }
        self.positions = start..<position
        self.pieces = pieces
        self.verifiedPositions = verified
    }

    /// Copies the bytes of `records` from `position` to the end. The copy does not record which batches have valid
    /// checksums, so a reader must verify the batches again.
    init(endOf records: DownloadedRecords, from position: Int) {
        positions = position..<records.positions.upperBound
        pieces = [Piece(positions: positions, bytes: records.bytes(at: positions).detached())]
        verifiedPositions = []
    }

    /// Returns the indexes in `chunk` at which complete batches with valid checksums start.
    ///
    /// A chunk usually begins inside a batch, so this method searches for the first header. A false match inside a
    /// record is harmless, because a reader looks up only the positions at which its own batches start.
    private static func validBatches(in chunk: SharedBytes, offsets: Range<Offset>) -> [Int] {
        var found: [Int] = []
        var (index, mismatches) = (0, 0)
        while index + RecordBatchHeader.size <= chunk.count, mismatches < mismatchesMax {
            let batch = plausibleBatch(in: chunk, at: index, offsets: offsets)
            if let batch, batch.isCRCValid() {
                found.append(index)
                index += batch.sizeInBytes
                continue
            }
            guard found.isEmpty else { break }
            if batch != nil { mismatches += 1 }
            index += 1
        }
        return found
    }

    /// Returns the batch at `index`, or nil unless its header is valid and its bytes end within `chunk`.
    private static func plausibleBatch(in chunk: SharedBytes, at index: Int, offsets: Range<Offset>)
        -> RecordBatchView?
    {
        guard chunk[index + RecordBatchHeader.FieldOffset.magic] == 2,
            offsets.contains(Offset(chunk.integer(at: index, as: Int64.self)))
        else { return nil }
        do throws(RecordBatchError) {
            return try RecordBatchView(chunk, at: index)
        } catch {
            return nil
        }
    }

    /// The number of bytes that this value occupies in the cache.
    var memorySize: Int { positions.count + verifiedPositions.count * MemoryLayout<Int32>.size }

    /// Returns true if a batch with a valid checksum starts at `position`. Otherwise the caller must verify the batch.
    func hasVerifiedBatch(at position: Int) -> Bool {
        let next = verifiedPositions.firstIndexAfter { Int($0) > position }
        return next > 0 && Int(verifiedPositions[next - 1]) == position
    }

    /// Returns the bytes at `wanted`, which must be a non-empty part of `positions`. Copies them only if they span
    /// several buffers.
    func bytes(at wanted: Range<Int>) -> SharedBytes {
        let first = pieces[pieceIndex(at: wanted.lowerBound)]
        guard wanted.upperBound > first.positions.upperBound else { return first.slice(at: wanted) }
        return SharedBytes(joining: slices(at: wanted))
    }

    /// Returns a byte range of the segment as consecutive slices. The range must be non-empty and within this download.
    ///
    /// A slice keeps its whole buffer in memory. This method therefore copies a slice that is smaller than half of its
    /// buffer, so that a fetch response keeps at most twice its own size in memory.
    func slices(at wanted: Range<Int>) -> [SharedBytes] {
        let indexes = pieceIndex(at: wanted.lowerBound)...pieceIndex(at: wanted.upperBound - 1)
        return pieces[indexes].map { (piece: Piece) -> SharedBytes in
            let slice = piece.slice(at: wanted.clamped(to: piece.positions))
            return slice.count * 2 < piece.bytes.count ? slice.detached() : slice
        }
    }

    private func pieceIndex(at position: Int) -> Int {
        pieces.firstIndexAfter { $0.positions.upperBound > position }
    }
}
