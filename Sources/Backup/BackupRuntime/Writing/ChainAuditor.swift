internal import BackupCore
internal import Bytes
internal import Model
internal import Ports

/// The background verification of the backup chain that is being written (docs/design/backup.md). The auditor runs
/// periodically. In each run (a *step*), it reads the new objects back from the object store, and reads a few older
/// objects again. It also checks one page of the object store's key listing for missing or changed objects.
final class ChainAuditor {
    enum Finding {
        /// A backup object and all objects before it are intact. The associated value is that object's manifest.
        case verified(ObjectManifest)
        /// A backup object is missing or corrupt. The verification of the backup stops after this finding.
        case damaged(ObjectName, BackupError)
        /// A request to the object store has failed. The auditor repeats the request in its next periodic run.
        case failed(BackupError)
    }

    /// The progress of the verification: the sequence number of the next backup object to verify, and the information
    /// collected from the objects that are already verified.
    private final class Cursor {
        var next: Int64
        var coverage = OffsetCoverage()
        var last: ObjectManifest?

        init(at sequence: Int64) { next = sequence }
    }

    /// The auditor periodically rereads backup objects that it has already verified. These constants limit the number
    /// of objects and the number of bytes that one run rereads. The last object of a run may exceed the byte limit. The
    /// excess bytes then count against the limits of the following runs.
    private static let scrubObjectsMax = 8
    private static let scrubBytesMax = 4 << 20

    private let location: BackupLocation
    private let chain: Int64
    private let chainID: UUID
    private let interval: Duration
    /// The progress of the verification before the backup process last restarted. The backup objects up to this
    /// sequence number were already verified at that time.
    private let verifiedEarlier: Int64
    private let lastStored: () -> Int64
    private var onFinding: ((Finding) -> Void)?
    private let newObjects: Cursor
    private var oldObjects = Cursor(at: 0)
    private var scrubCredit = 0
    private var nextListed: Int64 = 0
    /// The size and the modification time of each backup object in the last listing. An object that changes is read
    /// again.
    private var listed: [(size: Int64, time: Timestamp)] = []

    /// Creates the auditor of the backup chain that `session` writes.
    ///
    /// - Parameter lastStored: Returns the sequence number of the chain's newest durable object.
    init(
        _ session: BackupSession, in location: BackupLocation, interval: Duration,
        lastStored: @escaping () -> Int64, onFinding: @escaping (Finding) -> Void
    ) {
        (self.location, self.interval) = (location, interval)
        (chain, chainID) = (session.head.name.chain, session.head.chainID)
        verifiedEarlier = session.state.verifiedSequence
        newObjects = Cursor(at: OffsetCoverage.checkpoint(before: verifiedEarlier + 1))
        (self.lastStored, self.onFinding) = (lastStored, onFinding)
    }

    func start() {
        guard onFinding != nil else { return }
        let end = lastStored() + 1
        readNewObjects(before: end) { [self] in
            scrubCredit = min(scrubCredit + Self.scrubBytesMax, Self.scrubBytesMax)
            readOldObjects(before: end, count: Self.scrubObjectsMax) { [self] in
                compareListing(before: end) { [self] in
                    if let last = newObjects.last { onFinding?(.verified(last)) }
                    scheduleStep()
                }
            }
        }
    }

    func stop() { onFinding = nil }

    private func scheduleStep() {
        location.loop.scheduleTimer(at: location.loop.now + interval, start)
    }

    private func name(_ sequence: Int64) -> ObjectName {
        ObjectName(chain: chain, sequence: sequence)
    }

    /// Reads and verifies one backup object, and passes the size of its record batches to `then`. After a failure, the
    /// method reports the failure and does not call `then`.
    private func check(
        _ sequence: Int64, advancing cursor: Cursor?, readsChunks: Bool = true,
        then: @escaping (Int) -> Void
    ) {
        location.load(name(sequence), chunks: { _ in readsChunks }) { [self] result in
            guard let onFinding else { return }
            do throws(BackupError) {
                let object = try result.get()
                if let damage = object.damage { throw damage }
                guard object.manifest.chainID == chainID else {
                    throw .corrupt(name(sequence), "it belongs to another backup")
                }
                try cursor?.coverage.check(object.manifest, chunks: object.chunks)
                cursor?.next = sequence + 1
                cursor?.last = object.manifest
                then(object.chunks.reduce(0) { $0 + $1.batches.count })
            } catch {
                // This backup wrote the object itself, so the format and the encryption key must be correct. An error
                // about an unknown format or a wrong key therefore also means that the object is damaged.
                guard error.kind == .other else {
                    stop()
                    return onFinding(.damaged(name(sequence), error))
                }
                onFinding(.failed(error))
                scheduleStep()
            }
        }
    }

    private func readNewObjects(before end: Int64, then: @escaping () -> Void) {
        let sequence = newObjects.next
        guard sequence < end else { return then() }
        check(sequence, advancing: newObjects, readsChunks: sequence > verifiedEarlier) {
            [self] _ in
            readNewObjects(before: end, then: then)
        }
    }

    private func readOldObjects(before end: Int64, count: Int, then: @escaping () -> Void) {
        guard oldObjects.next < end else {
            oldObjects = Cursor(at: 0)
            return then()
        }
        guard count > 0, scrubCredit > 0 else { return then() }
        check(oldObjects.next, advancing: oldObjects) { [self] size in
            scrubCredit -= size
            readOldObjects(before: end, count: count - 1, then: then)
        }
    }

    /// Lists the next page of keys in the object store, to find backup objects that are missing or modified. An object
    /// counts as modified if its size or modification time has changed since the previous listing. If the page reveals
    /// missing or modified objects, this method tries to read and verify the first of them.
    private func compareListing(before end: Int64, then: @escaping () -> Void) {
        guard end > 0 else { return then() }
        let prefix = String(name(0).description.prefix { $0 != "/" }) + "/"
        let key = nextListed > 0 ? name(nextListed - 1).description : nil
        location.retrying({ [location] in
            location.store.list(prefix: prefix, after: key, completion: $0)
        }) { [self] (result: Result<ObjectListing, ObjectStorageError>) in
            switch result {
            case .failure(let error):
                onFinding?(.failed(location.failure(error)))
                scheduleStep()
            case .success(let page):
                let suspect = firstMissingOrChangedObject(in: page, before: end)
                if nextListed >= end { nextListed = 0 }
                guard let suspect else { return then() }
                check(suspect, advancing: nil) { _ in then() }
            }
        }
    }

    /// Returns the sequence number of the first backup object that is missing from the object store's listing, or whose
    /// size or modification time has changed since the previous listing. Returns nil if `page` shows no such object.
    ///
    /// This method checks the sequence numbers in `nextListed..<end` that `page` covers. It advances `nextListed` past
    /// each checked object.
    private func firstMissingOrChangedObject(in page: ObjectListing, before end: Int64) -> Int64? {
        let objects = Dictionary(page.objects.map { ($0.key, $0) }) { $1 }
        let lastKey = page.isTruncated ? page.objects.last?.key : nil
        while nextListed < end {
            let (sequence, key) = (nextListed, name(nextListed).description)
            if let lastKey, key > lastKey { break }
            nextListed += 1
            let entry = (objects[key]?.size ?? -1, objects[key]?.modificationTime ?? .none)
            if sequence == listed.count { listed.append(entry) }
            let isChanged = listed[Int(sequence)] != entry
            listed[Int(sequence)] = entry
            if isChanged || objects[key] == nil { return sequence }
        }
        return nil
    }
}
