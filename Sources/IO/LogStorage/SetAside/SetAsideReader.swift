internal import Bytes
public import LogDirectories
internal import Model
public import Ports
public import Records

/// An iterator over the batches of a set-aside entry.
///
/// The iterator returns the valid batches. If a batch header has a flipped bit, the iterator returns a corrected batch.
/// It skips all other corrupt bytes, and counts them in `corruptBytes`. The iterator never changes a file. Its methods
/// block on disk I/O.
public struct SetAsideReader {
    private let fileSystem: any FileSystem
    private var paths: ArraySlice<String>
    private var scanner: BatchScanner?
    private var nextOffset = Offset.zero
    /// The number of bytes so far that were not part of a valid batch.
    public private(set) var corruptBytes = 0

    /// Lists the segments in `directory`.
    public init(in directory: String, on fileSystem: any FileSystem) throws(LogError) {
        self.fileSystem = fileSystem
        let names = try onDisk { () throws(FileError) in try fileSystem.list(directory) }
        paths =
            names.filter { SegmentFileName($0.name)?.kind == .log }
            .map { PathName.join(directory, $0.name) }[...]
    }

    /// Returns the next valid batch, or nil after the last segment.
    public mutating func next() throws(LogError) -> RecordBatchView? {
        while var current = try currentScanner() {
            if let header = try current.header() {
                let batch = try current.batch(header)
                if batch.isCRCValid() {
                    current.skip(header)
                    (scanner, nextOffset) = (current, header.nextOffset)
                    return batch
                }
            }
            let search = BatchSearch(file: current.file, end: current.end)
            let found = try search.nextBatch(after: current.position, expected: nextOffset)
            let position = found?.position ?? current.end
            if let batch = try search.restoredBatch(at: current.position, upTo: position) {
                scanner = BatchScanner(
                    current.file, from: current.position + batch.sizeInBytes, to: current.end,
                    window: LogLimits.scanWindow)
                nextOffset = batch.nextOffset
                return batch
            }
            corruptBytes += position - current.position
            scanner = BatchScanner(
                current.file, from: position, to: current.end, window: LogLimits.scanWindow)
        }
        return nil
    }

    private mutating func currentScanner() throws(LogError) -> BatchScanner? {
        while scanner.map({ $0.position >= $0.end }) ?? true {
            guard let path = paths.popFirst() else { return nil }
            let fileSystem = fileSystem
            let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
            scanner = BatchScanner(
                file, from: 0, to: Int(try file.sizeOnDisk()), window: LogLimits.scanWindow)
        }
        return scanner
    }
}
