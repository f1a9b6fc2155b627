public import Ports

/// Runs file operations and wraps any `FileError` in a `LogError`.
@inlinable @inline(__always)
package func onDisk<Result>(
    _ body: () throws(FileError) -> Result
) throws(LogError) -> Result {
    do throws(FileError) {
        return try body()
    } catch {
        throw .file(error)
    }
}

/// Runs sync operations and wraps any `FileError` in a `LogError`, marked as a sync failure.
package func syncing(_ body: () throws(FileError) -> Void) throws(LogError) {
    do throws(FileError) {
        try body()
    } catch {
        throw .file(error.asSyncFailure)
    }
}
