internal import Model
internal import Ports

/// The marker file for a compacted log that was copied from another log directory.
///
/// Until the new directory's checkpoints include the log, recovery verifies all of it and would truncate it at the
/// first offset gap left by compaction. During that time the marker records the offset up to which the copy is complete
/// and durable.
extension PartitionLog {
    private static let copyMarkPrefix = ".martlet_copied."

    /// Writes a marker file that records that this copy of a log is complete up to the log end offset. The whole log
    /// must be durable. Blocks on disk I/O.
    public func writeCopyMarker() throws(LogError) {
        guard isOnDisk else { return }
        precondition(durableOffset == logEndOffset, "the copy must be durable before it is marked")
        try removeCopyMarker()
        let name = Self.copyMarkPrefix + "\(logEndOffset.rawValue)"
        try onDisk { () throws(FileError) in try fileSystem.createMarkerFile(name, in: directory) }
        copiedUpTo = logEndOffset
    }

    /// Removes the marker file of a log copied from another log directory, if there is one. Call this once the recovery
    /// point is checkpointed, or when the copy restarts.
    public func removeCopyMarker() throws(LogError) {
        guard let end = copiedUpTo, isOnDisk else { return }
        try removeIfPresent(PathName.join(directory, Self.copyMarkPrefix + "\(end.rawValue)"))
        copiedUpTo = nil
        flushState.directoryChanges += 1
    }

    /// Returns the offset of the copy marker among the file `names`, or nil if there is no marker.
    static func copiedEnd(in names: [String]) -> Offset? {
        names.lazy.filter { $0.hasPrefix(copyMarkPrefix) }
            .compactMap { Int64($0.dropFirst(copyMarkPrefix.count)) }.max().map { Offset($0) }
    }
}
