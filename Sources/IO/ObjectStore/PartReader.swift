internal import Bytes
internal import Ports

/// Cuts the content of an upload into parts of equal size, as some S3 services require. The last part may be shorter.
///
/// The reader holds at most one part and one further piece of the content. It copies a part only if the part spans
/// several pieces.
struct PartReader {
    private let content: any ObjectContent
    private let partSize: Int
    private var pieces: [SharedBytes] = []
    private var bufferedBytes = 0

    init(_ content: any ObjectContent, partSize: Int) {
        self.content = content
        self.partSize = partSize
    }

    /// Whether the next part is the last part. The value is valid only directly after `fill`.
    var isAtLastPart: Bool { bufferedBytes <= partSize }

    /// Reads pieces until the reader holds more than one part or the content ends.
    mutating func fill() throws(ObjectStorageError) {
        while bufferedBytes <= partSize, let piece = try content.nextPiece() {
            pieces.append(piece)
            bufferedBytes += piece.count
        }
    }

    /// Removes and returns the next part. Call `fill` first.
    mutating func removePart() -> SharedBytes {
        guard let last = pieces.popLast() else { return .empty }
        // `fill` stops at the first piece that exceeds the part, so only the last piece has bytes of later parts.
        let excess = max(bufferedBytes - partSize, 0)
        let (head, tail) = (pieces, last[0..<last.count - excess])
        let size = bufferedBytes - excess
        pieces = excess > 0 ? [last.suffix(from: tail.count)] : []
        bufferedBytes = excess
        guard !head.isEmpty else { return tail }
        var writer = ByteWriter(capacity: size)
        for piece in head + [tail] { writer.bytes(piece) }
        return writer.finish()
    }
}
