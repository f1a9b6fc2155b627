internal import Bytes
internal import Ports

/// A file region that is waiting to be sent on a connection. `check` verifies its bytes in whole units, such as record
/// batches.
struct PendingFileRegion {
    /// The maximum number of already sent bytes that are read again, so that verification can start at a record batch
    /// boundary.
    static let leadMax = 1 << 20

    let offset: Int64
    let count: Int
    /// The verifier for bytes that are read from disk, or nil if they are sent unverified.
    let check: FileRegionVerifier?
    /// The last known file position at which verification can start, such as a record batch boundary, at or before
    /// `offset`.
    let unit: Int64

    /// Returns the rest of the file region after its first `taken` bytes, or nil if nothing remains. `isUnit` is true
    /// if the rest starts at a verification boundary, such as the start of a record batch.
    func advanced(_ taken: Int, _ isUnit: Bool) -> PendingFileRegion? {
        precondition(taken <= count, "cannot advance past the end of the file region")
        guard taken < count else { return nil }
        let next = offset + Int64(taken)
        return PendingFileRegion(
            offset: next, count: count - taken, check: check, unit: isUnit ? next : unit)
    }

    /// Reads about `step` bytes from the start of the file region, blocking on disk I/O. With a `check`, it returns
    /// whole units (such as record batches), so the result can exceed `step`. The result is empty if the file ends
    /// early.
    ///
    /// Bytes already sent from the page cache since the last known unit boundary are read again, because verification
    /// must start at a boundary.
    func load(
        about step: Int, path: String,
        checked: (Range<Int64>) -> Void,
        _ read: (_ offset: Int64, _ count: Int) throws(FileError) -> SharedBytes
    ) throws(FileError) -> SharedBytes {
        guard let check else {
            let bytes = try read(offset, step)
            return bytes.count == step ? bytes : .empty
        }
        var begin = unit
        var wanted = min(Int(offset - begin), Self.leadMax) + step
        while true {
            let left = Int(offset - begin) + count
            let size = min(wanted, left)
            let bytes = try read(begin, size)
            guard bytes.count == size else { return .empty }
            guard let whole = check.validPrefixLength(bytes) else {
                throw FileError(
                    .failed, operation: "read", path: path, reason: "corrupt data at byte \(begin)")
            }
            checked(begin..<begin + Int64(whole))
            // The receiver ignores a truncated unit at the end of the region, so it can be sent unverified.
            let end = size == left ? size : whole
            if begin + Int64(end) > offset { return bytes[Int(offset - begin)..<end] }
            begin += Int64(whole)
            wanted = whole == 0 ? wanted * 2 : step
        }
    }
}
