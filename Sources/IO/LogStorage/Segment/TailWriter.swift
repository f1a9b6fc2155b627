internal import Bytes
internal import Ports
internal import Synchronization

/// Appends a segment's tail to the segment's file. Both the log's event loop and write-backs use this writer. A lock
/// serializes the writes, and is never held during a sync.
///
/// The event loop sometimes changes the file directly, and a pending write-back must not overwrite such a change.
/// Before the change, the event loop must therefore do one of the following:
///
/// - Write the whole tail, so that the pending write-back has nothing left to write.
/// - Cancel this writer, so that the pending write-back skips its write.
final class TailWriter: Sendable {
    let file: any File
    let budget: TailBudget
    private let isCancelled = Mutex(false)
    private let written: Atomic<Int>

    init(_ file: any File, writtenEnd: Int, budget: TailBudget) {
        self.file = file
        self.budget = budget
        written = Atomic(writtenEnd)
    }

    /// The byte position up to which the file has the segment's batches. Reading it never blocks.
    var writtenEnd: Int { written.load(ordering: .acquiring) }

    /// Writes the bytes of `tail` that are not in the file yet. If the disk is full, the write uses the disk space that
    /// the `TailBudget` has reserved. Blocks on disk I/O.
    ///
    /// A failed write may leave some of these bytes in the file. No cleanup is needed, because the next attempt writes
    /// the same bytes at the same position.
    func write(_ tail: SegmentTail) throws(FileError) {
        try isCancelled.withLock { isCancelled throws(FileError) in
            let start = writtenEnd
            guard !isCancelled, start < tail.end else { return }
            precondition(tail.start <= start, "a tail must continue its file")
            let pieces = tail.pieces(in: start..<tail.end)
            do throws(FileError) {
                try file.write(pieces, at: Int64(start))
            } catch {
                guard error.kind == .noSpace else { throw error }
                try budget.releaseDiskSpace()
                try file.write(pieces, at: Int64(start))
            }
            written.store(tail.end, ordering: .releasing)
        }
    }

    /// Waits for the write in progress, and prevents all later writes.
    func cancel() { isCancelled.withLock { $0 = true } }
}

/// An immutable view of a segment. The view combines the segment file with the tail. Any thread can read the view.
final class SegmentSnapshot: File {
    let tail: SegmentTail
    let writer: TailWriter

    init(_ tail: SegmentTail, _ writer: TailWriter) {
        self.tail = tail
        self.writer = writer
    }

    var path: String { writer.file.path }

    /// True if all batches in `tail` have also been written to the segment file.
    var isWritten: Bool { writer.writtenEnd >= tail.end }

    func size() -> Int64 { Int64(tail.end) }

    func read(at offset: Int64, count: Int) throws(FileError) -> SharedBytes {
        let range = Int(offset)..<Int(offset) + count
        let fileBytes = min(count, tail.start - range.lowerBound)
        guard fileBytes > 0 else { return SharedBytes(joining: tail.pieces(in: range)) }
        let prefix = try writer.file.read(at: offset, count: fileBytes)
        guard prefix.count == fileBytes else { return prefix }
        return SharedBytes(joining: [prefix] + tail.pieces(in: range))
    }

    func isResident(at offset: Int64, count: Int) -> Bool {
        let fileBytes = min(count, tail.start - Int(offset))
        return fileBytes <= 0 || writer.file.isResident(at: offset, count: fileBytes)
    }

    func markVerified(_ range: Range<Int64>) {
        writer.file.markVerified(range.clamped(to: 0..<Int64(tail.start)))
    }

    func write(_ parts: [SharedBytes], at offset: Int64) { Self.rejectChange() }
    func truncate(to size: Int64) { Self.rejectChange() }
    func preallocate(upTo size: Int64) { Self.rejectChange() }
    func sync() { Self.rejectChange() }
    func close() { Self.rejectChange() }

    private static func rejectChange() -> Never {
        preconditionFailure("a segment's tail must be written before its file is changed")
    }
}
