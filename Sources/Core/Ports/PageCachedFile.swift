/// A file whose cached pages outlive the process, and can be loaded or changed by other programs.
public protocol PageCachedFile: File {
    /// Treats the bytes below `end` as unverified even if they are cached. `isResident` returns false for these bytes
    /// until `markVerified` is called.
    func markCachedBytesUnverified(below end: Int64)
}
