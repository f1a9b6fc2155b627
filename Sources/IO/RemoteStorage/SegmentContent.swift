internal import Bytes
internal import Compression
internal import Cryptography
internal import Ports
internal import Records
internal import Synchronization

/// The content of a `.log` object. It reads, verifies, compresses and encrypts one chunk at a time.
final class ChunkedLogContent: ObjectContent {
    private struct Progress {
        var position = 0
        var verifier: SegmentVerifier?
        /// The stored size in bytes of each chunk that has been processed, or nil if the segment is not compressed.
        var compressedSizes: [Int]?
    }

    /// The read size for a segment that is neither compressed nor encrypted. The allocator reuses buffers of this size,
    /// whereas a buffer of the default chunk size causes a page fault for every page.
    private static let plainPieceSize = 2 << 20

    private let source: SegmentUpload.Source
    private let chunkSize: Int
    private let compression: CompressionPolicy
    private let encryption: UploadEncryption
    private let progress: Mutex<Progress>

    init(_ upload: SegmentUpload, settings: RemoteStorageSettings, encryption: UploadEncryption) {
        source = upload.log
        chunkSize = settings.chunkSize
        compression = settings.compression
        self.encryption = encryption
        progress = Mutex(Progress(verifier: SegmentVerifier(upload)))
    }

    /// The index of the chunks. The value is valid only after `nextPiece` has returned the last piece.
    var chunkIndex: ChunkIndex {
        ChunkIndex(
            chunkSize: chunkSize, segmentSize: source.size, isEncrypted: encryption.cipher != nil,
            compressedSizes: progress.withLock { $0.compressedSizes })
    }

    /// The indexes that the upload has built. The value is valid only after `nextPiece` has returned the last piece.
    var builtIndexes: [RemoteIndexKind: SegmentUpload.Source] {
        progress.withLock { $0.verifier?.indexBuilder?.finish() ?? [:] }
    }

    func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
        try progress.withLock { progress throws(ObjectStorageError) -> SharedBytes? in
            let start = progress.position
            guard start < source.size else { return nil }
            if start == 0, try needsCompression() { progress.compressedSizes = [] }
            let isPlain = progress.compressedSizes == nil && encryption.cipher == nil
            let size = isPlain ? min(chunkSize, Self.plainPieceSize) : chunkSize
            var chunk = try source.read(start..<min(start + size, source.size))
            try progress.verifier?.verify(chunk, at: start)
            progress.position += chunk.count
            if progress.compressedSizes != nil { chunk = try compress(chunk) }
            chunk = try encryption.apply(to: chunk)
            progress.compressedSizes?.append(chunk.count)
            return chunk
        }
    }

    private func needsCompression() throws(ObjectStorageError) -> Bool {
        switch compression {
        case .never: return false
        case .always: return true
        case .unlessCompressed:
            guard source.size >= RecordBatchHeader.size else { return false }
            let attributes = RecordBatchAttributes(
                rawValue: try source.read(0..<RecordBatchHeader.size)
                    .integer(at: RecordBatchHeader.FieldOffset.attributes))
            return attributes.assignedCodec == CompressionCodec.none
        }
    }

    private func compress(_ chunk: SharedBytes) throws(ObjectStorageError) -> SharedBytes {
        do { return try CompressionCodec.zstd.compress(chunk) } catch {
            throw ObjectStorageError(.unreadableContent, "A chunk cannot be compressed: \(error).")
        }
    }
}

/// The content of an `.indexes` object. It reads and encrypts one index at a time. Indexes are never compressed.
final class IndexesContent: ObjectContent {
    /// The byte range of each index in the object.
    let ranges: [RemoteIndexKind: Range<Int>]
    private let encryption: UploadEncryption
    private let remaining: Mutex<ArraySlice<SegmentUpload.Source>>

    init(_ indexes: [RemoteIndexKind: SegmentUpload.Source], encryption: UploadEncryption) {
        var ranges: [RemoteIndexKind: Range<Int>] = [:]
        var position = 0
        for kind in RemoteIndexKind.allCases where kind != .transaction || indexes[kind] != nil {
            var size = indexes[kind]?.size ?? 0
            // An empty index is not encrypted, so it takes no bytes.
            if size > 0, encryption.cipher != nil { size += AES256GCM.overhead }
            ranges[kind] = position..<position + size
            position += size
        }
        self.ranges = ranges
        self.encryption = encryption
        let sources = RemoteIndexKind.allCases.compactMap { indexes[$0] }.filter { $0.size > 0 }
        remaining = Mutex(sources[...])
    }

    func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
        guard let index = remaining.withLock({ $0.popFirst() }) else { return nil }
        return try encryption.apply(to: index.read(0..<index.size))
    }
}

/// The encryption of one upload, which leaves the bytes unchanged if `cipher` is nil.
struct UploadEncryption: Sendable {
    let cipher: SegmentCipher?
    let entropy: any RandomSource

    func apply(to bytes: SharedBytes) throws(ObjectStorageError) -> SharedBytes {
        do { return try cipher?.encrypt(bytes, entropy: entropy) ?? bytes } catch {
            throw ObjectStorageError(.unreadableContent, "\(error).")
        }
    }
}
