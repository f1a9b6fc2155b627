/// A file that is read through the kernel's page cache. The cached pages outlive this process, and other programs can
/// load or change them. A cached page has therefore not necessarily been verified by this process.
public protocol PageCachedFile: File {
    /// Marks the bytes below the position `end` as not yet verified against their checksums. Until `markVerified` is
    /// called, `isResident` returns false for these bytes even if they are in the page cache.
    func markCachedBytesUnverified(below end: Int64)
}
