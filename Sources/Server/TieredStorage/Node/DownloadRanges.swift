/// The byte ranges in which a remote segment is downloaded and cached (docs/design/tiered-storage.md).
///
/// Ranges have a few fixed sizes, and each size is twice the previous size, for example 1, 2 and 4 MiB. A range always
/// starts at a multiple of its size. Each byte of the segment therefore lies in exactly one range of each size.
struct DownloadRanges: Hashable {
    /// The possible sizes of a download range in bytes, in descending order. The list is never empty.
    private let sizes: [Int]
    private let segmentSize: Int

    /// Creates the download ranges for a segment of `segmentSize` bytes.
    ///
    /// - Parameter preferredSizes: The smallest and the largest download size in bytes. A download is never smaller
    ///   than one chunk.
    /// - Parameter chunkSize: The size in bytes of the chunks in which a compressed or encrypted segment is stored. A
    ///   download cannot split a chunk. Pass 1 for a segment that is neither compressed nor encrypted.
    init(segmentSize: Int, preferredSizes: ClosedRange<Int>, chunkSize: Int) {
        var sizes = [max(preferredSizes.lowerBound / chunkSize, 1) * chunkSize]
        while sizes[0] * 2 <= preferredSizes.upperBound { sizes.insert(sizes[0] * 2, at: 0) }
        (self.sizes, self.segmentSize) = (sizes, segmentSize)
    }

    var smallestSize: Int { sizes[sizes.count - 1] }

    private func range(containing position: Int, size: Int) -> Range<Int> {
        let start = position / size * size
        return start..<min(start + size, segmentSize)
    }

    /// Returns all download ranges that contain the segment's byte at `position`, with the largest range first. A
    /// segment can be downloaded in ranges of several fixed sizes (`sizes`), and the result has one range of each size.
    func ranges(containing position: Int) -> [Range<Int>] {
        sizes.map { range(containing: position, size: $0) }
    }

    /// Returns the same byte ranges as `ranges(containing:)`, but without the bytes before `position`. The result is
    /// empty if `position` is at or beyond the end of the segment.
    func ends(from position: Int) -> [Range<Int>] {
        guard position < segmentSize else { return [] }
        return ranges(containing: position).map { position..<$0.upperBound }
    }

    /// Returns the byte range of the segment to download for a reader at `position`. The range starts at `position`,
    /// rounded down to a multiple of `smallestSize`. The size of the range is at most `sizeLimit` or `smallestSize`,
    /// whichever is larger.
    func download(at position: Int, sizeLimit: Int) -> Range<Int> {
        let start = position / smallestSize * smallestSize
        let size = sizes.first { $0 <= sizeLimit && start % $0 == 0 } ?? smallestSize
        return range(containing: position, size: size)
    }

    /// Returns all download ranges that overlap the bytes at `positions`. A segment can be downloaded in ranges of
    /// several fixed sizes (`sizes`), and the result includes the ranges of every size. The result has no duplicates,
    /// and its order is deterministic.
    func ranges(overlapping positions: Range<Int>) -> [Range<Int>] {
        var seen: Set<Range<Int>> = []
        return sizes.flatMap { size in
            stride(from: positions.lowerBound / size * size, to: positions.upperBound, by: size)
                .map { range(containing: $0, size: size) }
        }.filter { seen.insert($0).inserted }
    }
}
