public import Ports
internal import Synchronization

/// The asynchronous deletion of segment files. The files are renamed to `.deleted` and removed after
/// `file.delete.delay.ms`, or immediately if the disk is too full for the rename. Both steps block on disk I/O and
/// belong on a background thread.
///
/// The log also runs the renames itself before it creates files with the same names (`completePendingRenames`). A lock
/// ensures that each rename happens once and in order.
public final class SegmentRemoval: Sendable {
    private struct RenameProgress {
        /// The files that have not been renamed yet, in rename order.
        var waiting: ArraySlice<String>
        var renamed: [String] = []
    }

    static let suffix = ".deleted"

    /// The files to sync before the first segment file is renamed. They have a separate lock, because an event loop may
    /// wait for the lock of `names`.
    private let filesToSync: Mutex<FlushRequest?>
    private let names: Mutex<RenameProgress>
    private let isDone = Atomic<Bool>(false)
    /// The total number of files to delete. Some of the files may never have existed.
    public let count: Int

    /// Creates a deletion of the files at `paths`. `filesToSync` is synced before the first file is renamed.
    init(renaming paths: [String], after filesToSync: FlushRequest? = nil) {
        count = paths.count
        self.filesToSync = Mutex(filesToSync)
        names = Mutex(RenameProgress(waiting: paths[...]))
    }

    /// True once all segment files are renamed to `.deleted`. Reading it never blocks.
    var isRenamed: Bool { isDone.load(ordering: .acquiring) }

    /// Renames the remaining segment files to `.deleted`, ignoring those that do not exist.
    ///
    /// After any error other than `noSpace` or `notFound`, the log directory must be treated as failed.
    public func rename(on fileSystem: any FileSystem) throws(FileError) {
        guard !isRenamed else { return }
        let failure = filesToSync.withLock { filesToSync -> FileError? in
            do throws(FileError) {
                try filesToSync?.sync(on: fileSystem)
                filesToSync = nil
                return nil
            } catch {
                return error.asSyncFailure
            }
        }
        if let failure { throw failure }
        try renameWithoutSync(on: fileSystem)
    }

    /// Like `rename`, but without syncing `filesToSync` first. Used when the whole log is deleted.
    func renameWithoutSync(on fileSystem: any FileSystem) throws(FileError) {
        let failure = names.withLock { names -> FileError? in
            while let path = names.waiting.first {
                do throws(FileError) {
                    try Self.rename(path, on: fileSystem, &names.renamed)
                } catch {
                    guard error.kind == .notFound else { return error }
                }
                names.waiting.removeFirst()
            }
            isDone.store(true, ordering: .releasing)
            return nil
        }
        if let failure { throw failure }
    }

    private static func rename(
        _ path: String, on fileSystem: any FileSystem, _ renamed: inout [String]
    ) throws(FileError) {
        do throws(FileError) {
            try fileSystem.rename(path, to: path + suffix)
            renamed.append(path + suffix)
        } catch {
            guard error.kind == .noSpace else { throw error }
            // The longer name needs space in the directory, so remove the file instead, which frees space. Reads in
            // progress keep the file open.
            try fileSystem.remove(path)
        }
    }

    /// Completes any pending renames and removes the files, ignoring those that do not exist.
    public func perform(on fileSystem: any FileSystem) throws(FileError) {
        try rename(on: fileSystem)
        for path in names.withLock({ $0.renamed }) { try fileSystem.removeTree(path) }
    }
}
