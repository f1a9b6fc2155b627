internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Synchronization

/// The manifest of one log, and the file that stores it (decision 0300). The manifest lists the batches that the log
/// has synced, so that recovery can detect lost data.
///
/// The file has two parts:
///
/// - The *head* lists the newest batches and points to the body. It is a fixed-size `ProtectedBlock` at the start of
///   the file, and is overwritten in place.
/// - The *body* lists all older batches. To replace it, this class writes a new body to an unused part of the file. The
///   head points to the new body only after that body has been synced.
///
/// Each write gets a sequence number, by which this class tracks whether the write is durable. The file is closed
/// between writes.
///
/// Only the log's event loop changes the manifest, except for two calls from other threads: a compaction calls
/// `beginSwap`, and a write-back calls `writeDeferredHead`.
final class ManifestFile: Sendable {
    /// The name of the manifest file. The name ends in `.deleted`, so that Apache Kafka removes the file when it loads
    /// the log. A manifest can therefore never describe segments that Kafka has changed.
    static let name = ".martlet_manifest.deleted"

    /// The time by which a change must be durable.
    enum Deadline {
        case nextCheckpoint
        case nextFlush
        case now
    }

    /// Specifies what a flush of the log must sync in order to make the log's manifest file durable.
    struct SyncRequest: Sendable {
        /// The sequence number of a write to the manifest file. The flush makes this write and all earlier writes
        /// durable.
        var write: UInt64 = 0
        /// True if the file must be synced.
        var isNeeded = false
        /// True if the file is new, so that its directory must be synced too.
        var includesDirectory = false
    }

    private struct State {
        var manifest: LogManifest
        /// True if the manifest file exists and starts with a valid `ManifestHead`.
        var exists = false
        /// The manifest's head as it is stored in the file. The file has two copies of the head (see `ProtectedBlock`).
        ///
        /// The value is nil if the head must be written again, for example because one of the copies is damaged or
        /// outdated.
        var storedHead: ManifestHead?
        /// The sequence number of the last write to the manifest file. The number is stored with the head (see
        /// `ProtectedBlock`).
        var written: UInt64 = 0
        var synced: UInt64 = 0
        /// The sequence number of the latest urgent write to the manifest file. A write is urgent if the log's next
        /// flush must sync it. Other writes may stay unsynced for longer (see `Deadline.nextCheckpoint`).
        var urgent: UInt64 = 0
        /// The sequence number of the write that created the manifest file.
        var created: UInt64 = 0
        /// The part of the manifest file that must not be overwritten.
        ///
        /// An update writes a new body to unused space in the file, and then points the head to the new body. The old
        /// body must stay intact until the head is synced, because a crash could bring back the old head.
        ///
        /// - `bytes`: The byte range that covers the current body and any old body that is still needed.
        /// - `since`: The sequence number of the write of the head. Once that write is synced, `bytes` shrinks to the
        ///   current body.
        var protected = (bytes: ProtectedBlock.size..<ProtectedBlock.size, since: UInt64(0))
        /// True if the body no longer matches the log's segments, and must be rewritten.
        var needsBody = false
        /// A new body that has been written to the file but not yet synced, or nil if there is none.
        var pending: (spans: [LogSpan], reference: ManifestHead.BodyReference, write: UInt64)?
        var isSwapping = false
        /// The new head, which `writeDeferredHead` must write later. Any other write to the manifest file cancels that
        /// deferred write.
        var deferredHead: ManifestHead?
        /// True if a write to the manifest file may be left to a background thread (see `deferStore`). The value
        /// becomes false when the log is renamed or closed. Another log may then use the same path, and a late write
        /// could overwrite that log's manifest.
        var allowsDeferredWrites = true

        mutating func forgetFile() {
            (exists, storedHead, pending) = (false, nil, nil)
            protected = (ProtectedBlock.size..<ProtectedBlock.size, written)
            manifest.dropBody()
        }

        mutating func didSync(_ write: UInt64) {
            synced = max(synced, write)
            guard synced >= protected.since, storedHead?.body == manifest.head.body else { return }
            protected.bytes = manifest.head.body.bytes
        }
    }

    let path: String
    private let directory: String
    private let fileSystem: any FileSystem
    private let state: Mutex<State>
    /// The lock that serializes the writes to the manifest file. This lock is acquired before the lock of `state`, and
    /// is never held during a sync.
    private let fileLock = Mutex(())

    /// Creates the manifest of an empty log without any I/O.
    init(in directory: String, id: LogIdentity, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
        path = PathName.join(directory, Self.name)
        state = Mutex(State(manifest: LogManifest(logID: id, startingAt: .zero)))
    }

    var head: ManifestHead { state.withLock { $0.manifest.head } }
    var manifest: LogManifest { state.withLock { $0.manifest } }

    /// The sequence number of the last manifest write that is durable.
    var syncedWrite: UInt64 { state.withLock { $0.synced } }

    /// True if the next flush must sync the file.
    var needsSync: Bool {
        state.withLock {
            $0.exists && ($0.synced < min($0.urgent, $0.written) || $0.pending != nil)
        }
    }

    /// True if a power failure cannot remove the file.
    var isDurable: Bool { state.withLock { $0.exists && $0.synced >= $0.created } }

    /// True if the current in-memory head has been written and synced, so that it would survive a power failure.
    var isHeadDurable: Bool {
        state.withLock { $0.storedHead == $0.manifest.head && $0.synced >= $0.written }
    }

    // MARK: Reading

    /// The result of reading the file.
    struct Contents {
        /// The manifest, or nil if the file is missing or empty, or if its head is invalid.
        var manifest: LogManifest?
        /// A description of the damage that the file has, if any.
        var damage: String?
    }

    /// Loads the manifest from its file into memory. The loaded manifest counts as unsynced, because the previous
    /// broker process may have written the file without syncing it.
    ///
    /// - Parameter deadline: The time by which the file must be synced.
    /// - Throws: `corruptFile` if the manifest has an unknown format version.
    @discardableResult
    func load(syncingBy deadline: Deadline = .nextCheckpoint) throws(LogError) -> Contents {
        guard let bytes = try AtomicFile(fileSystem: fileSystem, path: path).read(), !bytes.isEmpty
        else { return Contents() }
        guard let block = ProtectedBlock.decode(bytes),
            (1..<UInt64.max / 2).contains(block.sequence)
        else { return Contents(damage: "both copies of the head are invalid") }
        let head: ManifestHead
        do throws(DecodeError) {
            head = try ManifestHead(decoding: block.payload)
        } catch {
            try ManifestHead.rejectUnknownVersion(in: directory, on: fileSystem)
            return Contents(damage: "the head cannot be decoded: \(error)")
        }
        let body = head.body.decode(bytes[head.body.bytes.clamped(to: 0..<bytes.count)])
        let manifest = LogManifest(head: head, body: body)
        state.withLock { state in
            state = State(manifest: manifest, exists: true, storedHead: block.isIntact ? head : nil)
            (state.written, state.synced) = (block.sequence, block.sequence - 1)
            if deadline != .nextCheckpoint {
                (state.urgent, state.created) = (block.sequence, block.sequence)
            }
            state.protected = (
                ProtectedBlock.size..<max(ProtectedBlock.size, bytes.count), block.sequence
            )
        }
        let isBodyValid = manifest.head.body == head.body
        return Contents(
            manifest: manifest, damage: isBodyValid ? nil : "the list of segments is invalid")
    }

    /// Checks whether the file was removed. In that case, the next `store` creates the file again.
    func checkPresence() {
        guard state.withLock({ $0.exists }), !fileSystem.exists(path) else { return }
        withFileLock { $0.forgetFile() }
    }

    /// Runs `body` while holding the lock that guards writes to the manifest file. If `deferStore` has postponed a
    /// write to the file, this method cancels that write.
    private func withFileLock<Value: Sendable, Failure: Error>(
        _ body: (inout State) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try fileLock.withLock { _ throws(Failure) in
            try state.withLock { state throws(Failure) in
                state.deferredHead = nil
                return try body(&state)
            }
        }
    }

    // MARK: Writing the head

    /// Makes the next `store` write the head even if the head has not changed. Recovery calls this method after an
    /// unclean shutdown, when the head may not be durable.
    ///
    /// The body is already durable, because it is always synced before the head that refers to it is written.
    func requireRewriteOfHead() { state.withLock { $0.storedHead = nil } }

    /// Changes the manifest head in memory. The next `store` writes the change.
    func edit(_ change: (inout ManifestHead) -> Void) {
        state.withLock { change(&$0.manifest.head) }
    }

    /// Raises the tombstone removal end in memory. The change must be durable before the records are removed.
    func raiseTombstoneRemovalEnd(to end: Offset) {
        edit { $0.tombstoneRemovalEnd = max($0.tombstoneRemovalEnd, end) }
    }

    /// Edits the in-memory copy of the log's manifest, which lists the record batches that the log must contain. The
    /// next call of `store` writes the change to the manifest file.
    func editSpans(_ change: (inout LogManifest) -> Void) {
        state.withLock { change(&$0.manifest) }
    }

    /// Updates the log's manifest. The method first changes the copy in memory. If this changes the manifest's head,
    /// the method writes the head to the file.
    ///
    /// - Parameter claim: A closure that claims the log's synced batches in the manifest in memory. If the file turns
    ///   out to be missing, the method calls the closure a second time and recreates the file.
    /// - Returns: The sequence number of the latest write to the file. Each write has a higher number than the write
    ///   before it.
    @discardableResult
    func store(by deadline: Deadline, claim: (inout LogManifest) -> Void) throws(LogError) -> UInt64
    {
        let write = try withFileLock { state throws(LogError) in
            claim(&state.manifest)
            let isChanged = state.storedHead != state.manifest.head
            if deadline != .nextCheckpoint { state.urgent = state.written + (isChanged ? 1 : 0) }
            do throws(LogError) {
                if isChanged { try writeHead(&state) }
            } catch {
                guard error.isNotFound, state.exists else { throw error }
                state.forgetFile()
                claim(&state.manifest)
                try writeHead(&state)
            }
            return state.written
        }
        if deadline == .now { try sync() }
        return write
    }

    /// Like `store`, but updates the manifest only in memory. A later call of `writeDeferredHead` writes the change to
    /// the file. If the write cannot be deferred, this method does nothing and returns false, and the caller must use
    /// `store` instead.
    func deferStore(claim: (inout LogManifest) -> Void) -> Bool {
        state.withLock { state in
            guard state.exists, state.allowsDeferredWrites else { return false }
            claim(&state.manifest)
            state.deferredHead = state.manifest.head
            return true
        }
    }

    /// Writes the head that `deferStore` has prepared. Any thread may call this method. During the write, the log's
    /// event loop can still read and edit the head in memory.
    func writeDeferredHead() throws(LogError) {
        try fileLock.withLock { _ throws(LogError) in
            let next = state.withLock { state -> (head: ManifestHead, number: UInt64)? in
                guard let head = state.deferredHead.take(), head != state.storedHead else {
                    return nil
                }
                state.storedHead = nil
                return (head, state.written + 1)
            }
            guard let (head, number) = next else { return }
            try write(ProtectedBlock.encode(head.encoded(), sequence: number), at: 0, .readWrite)
            state.withLock { ($0.written, $0.storedHead) = (number, head) }
        }
    }

    /// Cancels any postponed write of the manifest file (see `deferStore`), and prevents later writes from being
    /// postponed. Call this method before the log is closed or its directory is renamed.
    func endDeferredWrites() { withFileLock { $0.allowsDeferredWrites = false } }

    private func writeHead(_ state: inout State) throws(LogError) {
        let head = state.manifest.head
        let block = ProtectedBlock.encode(head.encoded(), sequence: state.written + 1)
        let mode: OpenMode = state.exists ? .readWrite : .replace
        state.storedHead = nil
        try write(block, at: 0, mode)
        state.written += 1
        if !state.exists { (state.created, state.urgent) = (state.written, state.written) }
        (state.exists, state.storedHead) = (true, head)
    }

    private func write(_ bytes: SharedBytes, at position: Int, _ mode: OpenMode) throws(LogError) {
        try onDisk { () throws(FileError) in
            let file = try fileSystem.open(path, mode)
            defer { file.close() }
            try file.write([bytes], at: Int64(position))
        }
    }

    /// Empties the manifest file. Unlike a write, emptying the file succeeds even on a full copy-on-write file system.
    ///
    /// The next successful call of `store` writes the manifest again. If the broker restarts before that call, it
    /// recovers the log without a manifest.
    func discard() throws(LogError) {
        withFileLock { $0.forgetFile() }
        guard fileSystem.exists(path) else { return }
        try syncing { () throws(FileError) in try fileSystem.open(path, .replace).sync() }
    }

    // MARK: Syncing

    /// Returns whether a flush of the log must also sync the manifest file.
    ///
    /// If `isCheckpoint` is true, any unsynced change to the file requires a sync. Otherwise, only these unsynced
    /// changes require a sync:
    ///
    /// - A change to the manifest's body.
    /// - An urgent change, which has the deadline `Deadline.now` or `Deadline.nextFlush`.
    func prepareSync(isCheckpoint: Bool) -> SyncRequest {
        state.withLock { state in
            let due = isCheckpoint || state.pending != nil ? state.written : state.urgent
            guard state.exists, state.synced < min(due, state.written) || state.pending != nil
            else {
                return SyncRequest()
            }
            return SyncRequest(
                write: state.written, isNeeded: true,
                includesDirectory: state.synced < state.created)
        }
    }

    /// Syncs the file on the calling thread.
    private func sync() throws(LogError) {
        let request = prepareSync(isCheckpoint: true)
        try syncing { () throws(FileError) in
            if request.isNeeded { try fileSystem.sync(.file(path)) }
            if request.includesDirectory { try fileSystem.syncDirectory(directory) }
        }
        state.withLock { $0.didSync(request.write) }
    }

    /// Records that the manifest writes in `request` are now durable. Call this method after syncing only the manifest
    /// file. If the log's segments were synced too, call `syncCompleted` instead.
    func headSynced(_ request: SyncRequest) { state.withLock { $0.didSync(request.write) } }

    /// Records that the flush for `request` has synced the log's segments and the manifest file.
    ///
    /// The head may point to a new body only after the body has been synced. If this flush has synced a new body, this
    /// method updates the pointer in the in-memory head.
    ///
    /// - Parameter claim: A closure that claims the synced batches in the manifest. The closure is called only if the
    ///   flush has synced a new body.
    func syncCompleted(_ request: SyncRequest, claim: (inout LogManifest) -> Void) {
        let hasPendingBody = state.withLock { state in
            state.didSync(request.write)
            return state.pending != nil
        }
        guard hasPendingBody else { return }
        withFileLock { state in
            guard let pending = state.pending, pending.write <= request.write else { return }
            (state.pending, state.needsBody) = (nil, false)
            state.manifest.replaceBody(pending.spans, at: pending.reference)
            if !state.isSwapping { state.manifest.head.swapRange = nil }
            claim(&state.manifest)
            let (old, new) = (state.protected.bytes, pending.reference.bytes)
            let bytes = min(old.lowerBound, new.lowerBound)..<max(old.upperBound, new.upperBound)
            state.protected = (bytes, state.written + 1)
        }
    }

    // MARK: Writing the body

    /// Writes a new body of the manifest file if necessary. The next flush syncs the body.
    ///
    /// A new body is necessary if the head is full (`isHeadFull`), or if the stored body is outdated.
    func prepareBody(isHeadFull: Bool, _ spans: () -> [LogSpan]) throws(LogError) {
        try withFileLock { state throws(LogError) in
            guard state.exists, state.pending == nil, state.needsBody || isHeadFull else { return }
            let spans = spans()
            var (reference, bytes) = ManifestHead.BodyReference.encode(spans)
            let protected = state.protected.bytes
            let fitsBefore = ProtectedBlock.size + bytes.count <= protected.lowerBound
            reference.position =
                fitsBefore ? ProtectedBlock.size : max(ProtectedBlock.size, protected.upperBound)
            if !bytes.isEmpty { try write(bytes, at: reference.position, .readWrite) }
            state.written += 1
            state.pending = (spans, reference, state.written)
        }
    }

    /// Cancels a pending update of the body. An update is pending if it has been written but not synced.
    ///
    /// Call this method after a truncation or any other change to the log's segments, because the pending update still
    /// describes the old segments.
    ///
    /// - Parameter isOutdated: True if the change also invalidates the body that is already synced. A new body must
    ///   then be written.
    func abandonBody(isOutdated: Bool = false) {
        state.withLock { state in
            state.pending = nil
            if isOutdated { state.needsBody = true }
        }
    }

    // MARK: Swapping segments

    /// Durably records in the log's manifest file that a compaction is about to replace the segments in
    /// `offsets`. Without this record, recovery would expect the old segments, and would report their replacement as
    /// data loss. Any thread may call this method.
    func beginSwap(of offsets: Range<Offset>) throws(LogError) {
        try withFileLock { state throws(LogError) in
            let earlier = state.manifest.head.swapRange ?? offsets
            state.manifest.head.swapRange =
                min(
                    earlier.lowerBound, offsets.lowerBound)..<max(
                    earlier.upperBound, offsets.upperBound)
            (state.isSwapping, state.pending) = (true, nil)
            do throws(LogError) {
                if state.exists { try writeHead(&state) }
            } catch {
                guard error.isNotFound else { throw error }
                state.forgetFile()
            }
        }
        try sync()
    }

    /// Ends the replacement of segments that `beginSwap` has started. Call this after the replacement was completed or
    /// reverted. The log's next flush updates the manifest file, so that the file describes the segments that exist
    /// now.
    func endSwap() {
        state.withLock { state in
            guard state.isSwapping else { return }
            (state.isSwapping, state.pending, state.needsBody) = (false, nil, true)
        }
    }
}
