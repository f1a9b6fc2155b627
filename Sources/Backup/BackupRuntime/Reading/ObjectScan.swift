package import BackupCore
internal import Model

/// A backup object that an `ObjectScan` has read.
package struct ScannedObject: Sendable {
    package enum Part: Sendable {
        case records(LogChunk)
        case lost(LostRange)

        fileprivate var start: Offset {
            switch self {
            case .records(let chunk): chunk.offsets.lowerBound
            case .lost(let range): range.offsets.lowerBound
            }
        }
    }

    package let manifest: ObjectManifest
    /// The parts that the scan has found. Each part is either a requested chunk, or an offset range that is lost
    /// because a backup object is damaged. The parts of each log are in offset order.
    package let parts: [Part]
    /// The size of the backup object in bytes.
    package let size: Int64
}

/// Reads consecutive objects of a backup chain in order, and downloads the next objects in advance
/// (docs/design/backup.md). Restores and `backup verify` both use this type.
///
/// The scan normally skips a damaged object. If a restore needs records from that object, the scan continues only if
/// `acceptsLoss` returns true.
///
/// The scan also checks that no offsets are missing between objects. This check needs the state of all backed-up logs
/// (`BackupState`). To rebuild the state, the scan starts reading metadata at the checkpoint that precedes the
/// requested objects.
package final class ObjectScan {
    /// The limits on the number and total size of the backup objects that are read ahead. A single object may exceed
    /// the size limit.
    private static let readAheadCountMax = 16
    private static let readAheadBytesMax: Int64 = 96 << 20

    /// True if the scan also validates the individual record batches that it reads from the backup objects.
    var checksBatches = false
    /// The ID of the backup chain that is being scanned. The scan treats an object with a different ID as corrupt.
    ///
    /// A scan for a restore takes the ID from the restore point. If the value is nil, the scan takes the ID from the
    /// first object that it can read.
    var chainID: UUID?
    /// A predicate that receives a range of offsets that is lost because of a damaged backup object. The predicate
    /// returns true if the scan may continue without these offsets.
    package var acceptsLoss: (LostRange) -> Bool = { _ in false }
    /// Checks that the backup contains all offsets that its restore points need. The scan updates this value each time
    /// it returns a backup object.
    private(set) var coverage = OffsetCoverage()
    private(set) var damages: [ObjectDamage] = []
    private let range: Range<Int64>
    private let location: BackupLocation
    private let chain: ChainListing
    private let filter: BackupLocation.ChunkFilter
    private var selection: RestoreSelection?
    private var remaining: ArraySlice<Int64>
    private var unrequested: ArraySlice<Int64>
    private var expectedSequence: Int64
    /// The backup objects that the scan has skipped since the last readable object. Each of these objects is missing,
    /// or has an unreadable manifest.
    private var unreadable: [ObjectDamage] = []
    private var readAheadBytes: Int64 = 0
    private var loaded: [Int64: Result<LoadedObject, BackupError>] = [:]
    private var waiter: BackupLocation.Completion<ScannedObject?>?

    /// Creates a scan of consecutive objects of a backup chain.
    ///
    /// - Parameters:
    ///   - sequences: The sequence numbers of the objects to read. The last of these objects must exist.
    ///   - selection: The offsets to restore, or nil if the scan is not for a restore. If this value is set,
    ///     `sequences` must end with the last object of the restore point.
    package init(
        _ sequences: Range<Int64>, of chain: ChainListing, in location: BackupLocation,
        selection: RestoreSelection? = nil,
        chunks filter: @escaping BackupLocation.ChunkFilter = { _ in false }
    ) {
        (self.location, self.chain, self.filter) = (location, chain, filter)
        (self.selection, chainID, range) = (selection, selection?.chainID, sequences)
        expectedSequence = OffsetCoverage.checkpoint(before: sequences.lowerBound)
        remaining =
            sequences.isEmpty ? [] : chain.sequences(in: expectedSequence..<sequences.upperBound)
        unrequested = remaining
    }

    /// Passes the next readable object of the backup to `then`, or nil after the last object. If the scan fails because
    /// an object is damaged, the error message includes the time of the newest restore point that precedes the damage.
    package func next(then: @escaping BackupLocation.Completion<ScannedObject?>) {
        guard remaining.isEmpty else {
            waiter = then
            readAhead()
            return deliver()
        }
        guard let last = unreadable.last else { return then(.success(nil)) }
        recordUnknownObjects()
        guard selection != nil else { return then(.success(nil)) }
        location.explain(last.error, at: last.object) { then(.failure($0)) }
    }

    /// Passes each remaining backup object to `body`, and stops at the first error.
    func forEach(
        _ body: @escaping (ScannedObject) throws(BackupError) -> Void,
        then: @escaping BackupLocation.Completion<Void>
    ) {
        next { [self] result in
            do throws(BackupError) {
                guard let object = try result.get() else { return then(.success(())) }
                try body(object)
                forEach(body, then: then)
            } catch {
                then(.failure(error))
            }
        }
    }

    private func readAhead() {
        while remaining.count - unrequested.count < Self.readAheadCountMax,
            readAheadBytes < Self.readAheadBytesMax, let sequence = unrequested.popFirst()
        {
            readAheadBytes += chain.sizes[sequence] ?? 0
            let isReturned = range.contains(sequence)
            let selected: BackupLocation.ChunkFilter = { [filter] in isReturned && filter($0) }
            location.load(chain.name(sequence), chunks: selected) { [self] in
                loaded[sequence] = $0
                deliver()
            }
        }
    }

    private func deliver() {
        guard let then = waiter, let sequence = remaining.first,
            let result = loaded.removeValue(forKey: sequence)
        else { return }
        waiter = nil
        remaining.removeFirst()
        readAheadBytes -= chain.sizes[sequence] ?? 0
        noteMissingObjects(before: sequence)
        do throws(BackupError) {
            guard let object = try readable(result, at: sequence) else { return next(then: then) }
            try check(object)
            guard range.contains(sequence) else { return next(then: then) }
            let lost = try lostRanges(in: object)
            if let rejected = lost.first(where: { !acceptsLoss($0) }) {
                return location.explain(rejected) { then(.failure($0)) }
            }
            var parts = object.chunks.map(ScannedObject.Part.records)
            if !lost.isEmpty {
                parts = (parts + lost.map { .lost($0) }).sorted { $0.start < $1.start }
            }
            let size = chain.sizes[sequence] ?? 0
            then(.success(ScannedObject(manifest: object.manifest, parts: parts, size: size)))
        } catch {
            location.explain(error, at: chain.name(sequence)) { then(.failure($0)) }
        }
    }

    // MARK: Damage

    /// Adds the missing backup objects in `expectedSequence..<sequence` to `unreadable`.
    ///
    /// The last missing object gets its own entry, because its manifest can still be recovered from a copy in the next
    /// object. All other missing objects share one entry.
    private func noteMissingObjects(before sequence: Int64) {
        defer { expectedSequence = sequence + 1 }
        guard expectedSequence < sequence else { return }
        let (first, last) = (chain.name(expectedSequence), chain.name(sequence - 1))
        if first != last {
            let error = BackupError(
                "The objects \(first) to \(last) are missing.", kind: .damagedObject)
            unreadable.append(ObjectDamage(first, error))
        }
        unreadable.append(ObjectDamage(last, .missing(last)))
    }

    /// Returns the backup object in `result` if the object is readable. If the object is damaged, the method records
    /// the damage and returns nil.
    private func readable(_ result: Result<LoadedObject, BackupError>, at sequence: Int64)
        throws(BackupError) -> LoadedObject?
    {
        do throws(BackupError) {
            let object = try result.get()
            chainID = chainID ?? object.manifest.chainID
            guard object.manifest.chainID == chainID else {
                throw .corrupt(object.manifest.name, "it belongs to another backup")
            }
            return object
        } catch {
            guard error.kind == .damagedObject else { throw error }
            unreadable.append(ObjectDamage(chain.name(sequence), error))
            return nil
        }
    }

    private func check(_ object: LoadedObject) throws(BackupError) {
        if let last = unreadable.last, let copy = try object.manifest.previous() {
            unreadable.removeLast()
            recordUnknownObjects()
            try coverage.check(copy, chunks: [])
            record(last.error, in: last.object, chunks: copy.chunks)
        }
        recordUnknownObjects()
        try coverage.check(object.manifest, chunks: checksBatches ? object.chunks : [])
        if let error = object.damage {
            let chunks = object.corruptChunks.keys.map { object.manifest.chunks[$0] }
            record(error, in: object.manifest.name, chunks: chunks)
        }
    }

    private func recordUnknownObjects() {
        for damage in unreadable {
            coverage.skipObject()
            record(damage.error, in: damage.object, chunks: nil)
        }
        unreadable = []
    }

    private func record(_ error: BackupError, in name: ObjectName, chunks: [ObjectManifest.Chunk]?)
    {
        let state = coverage.hasState ? coverage.state : nil
        let damage = ObjectDamage(name, error, chunks: chunks, state: state)
        damages.append(damage)
        selection?.receive(damage)
    }

    private func lostRanges(in object: LoadedObject) throws(BackupError) -> [LostRange] {
        let manifest = object.manifest
        let chunks = manifest.chunks.indices.filter { object.corruptChunks[$0] == nil }
        return try selection?.receive(
            chunks.map { manifest.chunks[$0] }, of: manifest.name,
            isLast: manifest.name.sequence == range.upperBound - 1) ?? []
    }
}
