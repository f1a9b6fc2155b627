internal import Bytes
internal import Journaling
internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
internal import Model
internal import Records
internal import SimulatedIO

/// Reads the journal of one log directory for the invariant checker. This class returns only the entries that would
/// survive a power loss. It parses the journal incrementally.
final class OnDiskJournalView {
    /// A record batch that is still in the journal. One write to the journal can contain several batches.
    /// `groupPosition` is the position in the journal of the write that contained this batch.
    struct Batch {
        let groupPosition: Int
        let view: RecordBatchView
        let fingerprint: BatchFingerprint
    }

    private struct LogKey: Hashable {
        let id: UUID
        let generation: Int64
    }

    private let disk: SimulatedDisk
    private let directory: String
    /// The journal file that `refresh` last read, and the version that the file's durable content had at that time.
    private var source: (file: DiskFile, version: Int)?
    private var scanner: JournalScanner?
    /// The batches of each log, in ascending order.
    private var batches: [LogKey: [Batch]] = [:]

    /// True if the simulated disk ignores fsync. The invariant checker then treats all written data as if it had been
    /// synced.
    let ignoresSyncs: Bool

    init(_ disk: SimulatedDisk, _ directory: String, ignoresSyncs: Bool) {
        self.ignoresSyncs = ignoresSyncs
        self.disk = disk
        self.directory = directory
    }

    /// Returns the batches that recovery would copy from the journal into one log. The result contains only the batches
    /// that overlap `range`.
    ///
    /// - Parameter head: Identifies the log, and gives the offset at which recovery starts to copy batches.
    func batches(ofLogWith head: ManifestHead, in range: Range<Offset>) -> [Batch] {
        refresh()
        let all = batches[LogKey(id: head.logID.uuid, generation: head.generation)] ?? []
        let start = max(head.replayStart.offset, range.lowerBound)
        return Array(
            all[all.firstIndexAfter { $0.fingerprint.nextOffset > start }...]
                .prefix { $0.fingerprint.baseOffset < range.upperBound })
    }

    var hasLiveEntries: Bool {
        refresh()
        return !batches.isEmpty
    }

    private func refresh() {
        let found = disk.directory(at: directory)
        guard
            case .file(let file)? = (ignoresSyncs ? found?.entries : found?.durable)?[
                JournalFile.name]
        else {
            (source, scanner, batches) = (nil, nil, [:])
            return
        }
        guard ignoresSyncs || source?.file !== file || source?.version != file.durableVersion else {
            return
        }
        let content = ignoresSyncs ? file.content : file.durableContent
        let header = JournalFile.header(in: content.read(at: 0, count: JournalHeader.blockSize))
        if source?.file !== file || header?.salt != scanner?.header.salt {
            (scanner, batches) = (nil, [:])
        }
        source = (file, file.durableVersion)
        guard let header else { return }
        if header.firstLive != scanner?.header.firstLive {
            batches = batches.mapValues { $0.filter { $0.groupPosition >= header.firstLive } }
                .filter { !$1.isEmpty }
        }
        var next = JournalScanner(header, from: max(header.firstLive, scanner?.position ?? 0))
        while let group = next.next(
            searchesPastDamage: false, read: { content.read(at: $0.lowerBound, count: $0.count) })
        {
            for entry in group.entries { add(entry, at: group.position) }
        }
        scanner = next
    }

    private func add(_ entry: JournalEntry, at groupPosition: Int) {
        let key = LogKey(id: entry.source.logID, generation: entry.source.generation)
        var sequence = RecordBatchSequence(entry.batches)
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                guard batch.baseOffset >= batches[key]?.last?.fingerprint.nextOffset ?? .zero else {
                    continue
                }
                batches[key, default: []].append(
                    Batch(
                        groupPosition: groupPosition, view: batch,
                        fingerprint: BatchFingerprint(batch)))
            }
        } catch {
            // Skip the rest of a journal entry that cannot be parsed. The durability checks then report the skipped
            // batches as missing.
        }
    }
}
