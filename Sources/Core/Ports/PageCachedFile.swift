/// A file whose pages in the kernel's page cache outlive this process. Other programs can load these pages into the
/// cache or change them.
public protocol PageCachedFile: File {
    /// Marks the bytes below the position `end` as not yet verified against their checksums. Until `markVerified` is
    /// called, `isResident` returns false for these bytes even if they are in the page cache.
    func markCachedBytesUnverified(below end: Int64)
}
