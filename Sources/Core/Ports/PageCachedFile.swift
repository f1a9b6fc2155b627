/// A file whose cached pages outlive the process, and can be loaded or changed by other programs.
public protocol PageCachedFile: File {
    /// Marks the bytes below the position `end` as not yet verified against their checksums. Until `markVerified` is
    /// called, `isResident` returns false for these bytes even if they are in the page cache.
    func markCachedBytesUnverified(below end: Int64)
}
