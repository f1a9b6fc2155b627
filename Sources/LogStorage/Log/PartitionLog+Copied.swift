internal import Model
internal import Ports

/// A compacted log that has come from another directory.
///
/// Until the checkpoint files of the new one have its rows, a recovery checks all of it, and would take the first
/// offset that compaction has left out for the end of the log. So long a mark tells up to where the copy was on the
/// disk, whole.
extension PartitionLog {
    private static let copyMarkPrefix = ".martlet_copied."

    /// The log is the copy of another, and durable up to its end. Blocks on the disk.
    public func markCopy() throws(LogError) {
        guard isOnDisk else { return }
        precondition(durableOffset == logEndOffset, "a copy is marked when it is durable")
        try unmarkCopy()
        let name = Self.copyMarkPrefix + "\(logEndOffset.rawValue)"
        try onDisk { () throws(FileError) in try fileSystem.leaveMark(name, in: directory) }
        copiedUpTo = logEndOffset
    }

    /// Takes the mark away, if there is one: the checkpoint file has the recovery point, or the copy begins anew.
    public func unmarkCopy() throws(LogError) {
        guard let end = copiedUpTo, isOnDisk else { return }
        try removeIfPresent(PathName.join(directory, Self.copyMarkPrefix + "\(end.rawValue)"))
        copiedUpTo = nil
        flushing.directoryChanges += 1
    }

    /// What the mark among the names of a log's files says; nil if there is none.
    static func copiedEnd(in names: [String]) -> Offset? {
        names.lazy.filter { $0.hasPrefix(copyMarkPrefix) }
            .compactMap { Int64($0.dropFirst(copyMarkPrefix.count)) }.max().map { Offset($0) }
    }
}
