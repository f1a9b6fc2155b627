internal import CRocksDB
internal import StreamsCore

extension crocks_status {
    /// Throws if the RocksDB call failed, and frees its error message. `action` is a verb such as "read".
    func throwIfFailed(_ action: StaticString, path: String) throws(StateStoreError) {
        let kind: StateStoreError.Kind
        let remedy: String
        switch unsafe failure {
        case .none: return
        case .corrupt:
            kind = .corrupt
            remedy =
                "The files are corrupt. Delete the directory to restore the state from the changelogs."
        case .locked:
            kind = .locked
            remedy =
                "Another instance uses the directory. Stop that instance, or give each instance its own state.dir."
        case .disk_full:
            kind = .io
            remedy =
                "The disk is full. Free some space or move state.dir, and restart the application."
        case .io:
            kind = .io
            remedy = "Check the disk, the permissions of the directory and the limit on open files."
        }
        // SAFETY: The wrapper allocated the message for this status, and each status is checked once.
        defer { unsafe crocks_free_message(message) }
        let cause = unsafe message.map { unsafe String(cString: $0) } ?? "out of memory"
        throw StateStoreError(
            kind, "Cannot \(action) the local state in \(path) (\(cause)). \(remedy)")
    }
}
