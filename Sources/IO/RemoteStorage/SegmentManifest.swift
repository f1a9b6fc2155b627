internal import Bytes
internal import Compression

/// The manifest of a remote segment, together with the segment's decrypted data key. A reader needs only this value to
/// locate and decode any part of the segment.
///
/// The manifest of a segment never changes, so a reader should cache this value.
public struct SegmentManifest: Sendable {
    /// The approximate size in bytes of a manifest without its keys and its chunk index.
    private static let baseMemorySize = 768

    let document: ManifestDocument
    let cipher: SegmentCipher?
    /// The key of the object that holds the chunks.
    public let logKey: String
    /// The key of the object that holds the indexes.
    public let indexesKey: String

    /// The size in bytes of the original segment file.
    public var segmentSize: Int { document.chunks.segmentSize }
    /// The size in bytes of each chunk except the last chunk, before compression and encryption. Chunk `i` starts at
    /// position `i * chunkSize` of the segment.
    public var chunkSize: Int { document.chunks.chunkSize }
    public var chunkCount: Int { document.chunks.count }
    /// Whether the chunks are compressed or encrypted, so that a read must download whole chunks.
    public var isTransformed: Bool { document.chunks.isCompressed || cipher != nil }
    /// The approximate number of bytes that this value occupies in a cache.
    public var memorySize: Int {
        Self.baseMemorySize + logKey.utf8.count + indexesKey.utf8.count + document.chunks.memorySize
            + (document.encryption.map { $0.wrappedDataKey.count + $0.associatedData.count } ?? 0)
    }

    /// Returns whether the segment has an index of this kind that is not empty.
    public func hasIndex(_ kind: RemoteIndexKind) -> Bool {
        document.indexes[kind]?.isEmpty == false
    }

    /// Returns the byte range of the `.log` object that must be downloaded to decode `range`. `range` must be a
    /// non-empty byte range of the segment.
    func storedRange(for range: Range<Int>) -> Range<Int64> {
        guard isTransformed else { return Int64(range.lowerBound)..<Int64(range.upperBound) }
        return document.chunks.storedRange(of: document.chunks.chunks(covering: range))
    }

    /// Returns the segment's bytes in `range`, in one piece for each chunk that had to be decoded.
    ///
    /// - Parameter stored: All bytes in `storedRange(for: range)`.
    func decode(_ range: Range<Int>, from stored: SharedBytes) throws(MalformedData)
        -> [SharedBytes]
    {
        guard isTransformed else { return [stored] }
        let index = document.chunks
        let storedStart = storedRange(for: range).lowerBound
        return try index.chunks(covering: range).map { chunk throws(MalformedData) in
            let whole = index.segmentRange(of: chunk)
            let wanted = whole.clamped(to: range)
            let place = index.storedRange(of: chunk..<chunk + 1)
            let bytes = try decodeChunk(
                stored[Int(place.lowerBound - storedStart)..<Int(place.upperBound - storedStart)],
                size: whole.count)
            return bytes[
                wanted.lowerBound - whole.lowerBound..<wanted.upperBound - whole.lowerBound]
        }
    }

    private func decodeChunk(_ stored: SharedBytes, size: Int) throws(MalformedData) -> SharedBytes
    {
        var bytes = try cipher?.decrypt(stored) ?? stored
        if document.chunks.isCompressed {
            do { bytes = try CompressionCodec.zstd.decompress(bytes, limit: size) } catch {
                throw MalformedData("a chunk cannot be decompressed (\(error))")
            }
        }
        guard bytes.count == size else {
            throw MalformedData("a chunk has \(bytes.count) bytes instead of \(size)")
        }
        return bytes
    }
}
