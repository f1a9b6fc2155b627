internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
public import Model
internal import Records
internal import SimulatedIO

/// The checker's view of a log, parsed from the segment files on a simulated disk. It is updated incrementally, so the
/// cost of a check is proportional to what changed.
final class OnDiskLogView {
    enum ContentView {
        /// All batches that the node can read, whether or not they are synced. This includes the newest batches, which
        /// may not be in the segment files yet. The view takes these batches from the node's memory, or from the
        /// journal if the node has stopped.
        case visible
        /// The content that is guaranteed to survive a power loss.
        case durable
    }

    private final class SegmentFingerprints {
        /// The file name under which the segment would be found after a restart.
        let name: String
        let base: Offset
        let file: DiskFile
        var fingerprints: [BatchFingerprint] = []
        /// The byte position at which each batch ends in the segment file.
        var ends: [Int] = []
        /// The lowest byte position that has changed since the file was last parsed, or nil if nothing has changed.
        var changedFrom: Int?

        init(_ row: SegmentFileIndex.Row) { (name, base, file) = (row.name, row.base, row.file) }

        /// The offset after the last batch, or the base offset if the segment is empty.
        var end: Offset { fingerprints.last?.nextOffset ?? base }
    }

    private let disk: SimulatedDisk
    private let path: String
    private let depth: ContentView
    /// The reader of the log directory's journal.
    ///
    /// The simulation can inject a fault that makes the disk ignore fsync. `NodeDiskRegistry` then replaces this reader
    /// with a reader that also returns unsynced journal entries.
    var journal: OnDiskJournalView?
    /// A cache of the decoded head of the log's manifest file. `file` and `version` identify the file contents that
    /// were decoded.
    ///
    /// Normally, the view decodes only the bytes that would survive a power loss. If the simulated disk ignores fsync,
    /// the view decodes the bytes that were last written instead.
    private var manifest: (file: DiskFile, version: Int, head: ManifestHead?)?
    private var directory: DiskDirectory?
    private var version: Int?
    private var segments: [SegmentFingerprints] = []
    /// The segments that `refresh` must parse again. Closed segments change too, for example in a journal replay.
    private var changedSegments: [SegmentFingerprints] = []
    /// The log's tail, as last passed to `setTail`.
    ///
    /// `directory` is the log's partition directory at the time of that call. If the directory has been replaced since,
    /// this view ignores the batches.
    private var tail: (directory: DiskDirectory?, batches: [OnDiskJournalView.Batch]) = (nil, [])

    /// Creates a view of one partition's log on a simulated disk.
    ///
    /// - Parameters:
    ///   - path: The partition's directory.
    ///   - journal: The journal of the log directory. The log's batches in that journal count as part of the log,
    ///     because a replay of the journal would write them to the segments.
    init(
        _ disk: SimulatedDisk, _ path: String, _ depth: ContentView,
        journal: OnDiskJournalView? = nil
    ) {
        self.journal = journal
        self.disk = disk
        self.path = path
        self.depth = depth
    }

    /// The lowest offset that the log can hold: the base offset of its first segment or, if it has none, the end offset
    /// of its latest snapshot. Lower offsets were replaced by a snapshot.
    private(set) var start = Offset.zero

    /// The offset after the last complete batch.
    var end: Offset { unwrittenBatches.last?.fingerprint.nextOffset ?? writtenEnd }

    /// The offset after the last complete batch of the segment files.
    var writtenEnd: Offset {
        segments.last { !$0.fingerprints.isEmpty }?.fingerprints.last?.nextOffset ?? .zero
    }

    /// The batches that the node has appended to the log, but has not written to the segment files yet. The list is
    /// empty if this `OnDiskLogView` is restricted to durable data.
    private var unwrittenBatches: [OnDiskJournalView.Batch] {
        depth == .visible ? overlaid(in: .zero..<Offset(.max)) : []
    }

    /// The size in bytes of the log's tail when the checker last observed the log.
    private(set) var tailBytes = 0

    /// Returns the size in bytes of the batches in the log's tail that have not been written to a segment file yet.
    func unwrittenTailBytes() -> Int {
        refresh()
        guard tail.directory != nil, tail.directory === directory else { return 0 }
        return unwrittenBatches.reduce(0) { $0 + $1.view.sizeInBytes }
    }

    /// Sets the log's tail, and returns the fingerprints of its batches. Each buffer in `pieces` contains only whole
    /// batches.
    @discardableResult
    func setTail(_ pieces: [SharedBytes]) -> [BatchFingerprint] {
        tail = (pieces.isEmpty ? nil : disk.directory(at: path), [])
        tailBytes = 0
        for piece in pieces {
            tailBytes += piece.count
            var sequence = RecordBatchSequence(piece)
            do throws(RecordBatchError) {
                while let batch = try sequence.next() {
                    tail.batches.append(
                        OnDiskJournalView.Batch(
                            groupPosition: 0, view: batch, fingerprint: BatchFingerprint(batch)))
                }
            } catch {
                preconditionFailure("a tail must consist of valid batches: \(error)")
            }
        }
        return tail.batches.map(\.fingerprint)
    }

    /// True if the last segment has bytes that cannot be parsed. These bytes may hide further batches.
    var endsInCorruptBytes: Bool {
        segments.last.map { $0.ends.last ?? 0 < $0.file.content.size } ?? false
    }

    /// The end offset of the last segment. It exceeds `end` if compaction removed the trailing batches.
    var compactedEnd: Offset {
        max(
            segments.last?.end ?? .zero,
            overlaid(in: .zero..<Offset(.max)).last?.fingerprint.nextOffset ?? .zero)
    }

    /// Returns the fingerprints of the batches that currently overlap `range`.
    func fingerprints(in range: Range<Offset>) -> [BatchFingerprint] {
        let inSegments = segmentFingerprints(in: range)
        return Self.overlay(overlaid(in: range).map(\.fingerprint), on: inSegments) {
            $0.baseOffset..<$0.nextOffset
        }
    }

    /// Returns the batches whose base offset is in `range`.
    func batches(in range: Range<Offset>) -> [RecordBatchView] {
        let inSegments = segmentBatches(in: range)
        let replayed = overlaid(in: range).map(\.view).filter { range.contains($0.baseOffset) }
        return Self.overlay(replayed, on: inSegments) {
            $0.baseOffset..<max($0.baseOffset, $0.nextOffset)
        }
    }

    /// Returns the batches in `range` that the segment files may not contain yet. These batches come from the broker's
    /// memory or from its journal. A batch that is only partly in `range` is included.
    private func overlaid(in range: Range<Offset>) -> [OnDiskJournalView.Batch] {
        guard depth == .visible else { return replayed(in: range) }
        let start = max(range.lowerBound, segments.last?.end ?? .zero)
        guard start < range.upperBound else { return [] }
        guard tail.directory != nil, tail.directory === directory else {
            return replayed(in: start..<range.upperBound)
        }
        return tail.batches.filter {
            $0.fingerprint.nextOffset > start && $0.fingerprint.baseOffset < range.upperBound
        }
    }

    /// Returns the batches that crash recovery would copy from the journal into this log. The result contains only the
    /// batches that overlap `range`.
    private func replayed(in range: Range<Offset>) -> [OnDiskJournalView.Batch] {
        guard let journal, !range.isEmpty else { return [] }
        let ignoresSyncs = journal.ignoresSyncs
        let entries = ignoresSyncs ? directory?.entries : directory?.durable
        guard case .file(let file)? = entries?[PartitionLog.manifestName] else { return [] }
        if ignoresSyncs || manifest?.file !== file || manifest?.version != file.durableVersion {
            // The broker replays the journal into a log even if the log's manifest file is damaged. To model this, fall
            // back to the last valid head of the manifest file if the current head cannot be decoded.
            let lastValid = manifest?.file === file ? manifest?.head : nil
            let content = ignoresSyncs ? file.content : file.durableContent
            manifest = (file, file.durableVersion, Self.head(in: content) ?? lastValid)
        }
        guard let head = manifest?.head else { return [] }
        return journal.batches(ofLogWith: head, in: range)
    }

    private static func head(in content: FileExtents) -> ManifestHead? {
        guard
            let block = ProtectedBlock.decode(
                content.read(at: 0, count: ProtectedBlock.size))
        else { return nil }
        do throws(DecodeError) {
            return try ManifestHead(decoding: block.payload)
        } catch {
            // The head of the manifest file is invalid.
            return nil
        }
    }

    /// Merges the batches from the journal with the batches from the segments. Both lists are in ascending order. A
    /// batch from the journal replaces the segment's batch at the same offset, which may be torn.
    private static func overlay<Batch>(
        _ replayed: [Batch], on inSegments: [Batch], offsets: (Batch) -> Range<Offset>
    ) -> [Batch] {
        guard !replayed.isEmpty else { return inSegments }
        let kept = inSegments.filter { batch in
            let start = offsets(batch).lowerBound
            let index = replayed.firstIndexAfter { offsets($0).upperBound > start }
            return index == replayed.count || !offsets(replayed[index]).contains(start)
        }
        return (kept + replayed).sorted { offsets($0).lowerBound < offsets($1).lowerBound }
    }

    private func segmentFingerprints(in range: Range<Offset>) -> [BatchFingerprint] {
        refresh()
        guard !range.isEmpty else { return [] }
        var found: [BatchFingerprint] = []
        for segment in segments where segment.end > range.lowerBound {
            let first = segment.fingerprints.firstIndex(endingAfter: range.lowerBound)
            for print in segment.fingerprints[first...] {
                guard print.baseOffset < range.upperBound else { return found }
                found.append(print)
            }
        }
        return found
    }

    private func segmentBatches(in range: Range<Offset>) -> [RecordBatchView] {
        refresh()
        var found: [RecordBatchView] = []
        for segment in segments {
            let content = depth == .durable ? segment.file.durableContent : segment.file.content
            let first = segment.fingerprints.firstIndexAfter { $0.baseOffset >= range.lowerBound }
            for index in first..<segment.fingerprints.count {
                guard segment.fingerprints[index].baseOffset < range.upperBound else {
                    return found
                }
                let start = index == 0 ? 0 : segment.ends[index - 1]
                let bytes = content.read(at: start, count: segment.ends[index] - start)
                do throws(RecordBatchError) {
                    found.append(try RecordBatchView(bytes))
                } catch {
                    preconditionFailure("cannot parse a batch that was parsed before: \(error)")
                }
            }
        }
        return found
    }

    /// Returns the fingerprints of the log's records whose offsets are in `range`.
    func records(in range: Range<Offset>) -> [RecordFingerprint] {
        guard let first = fingerprints(in: range).first else { return [] }
        var found: [RecordFingerprint] = []
        for batch in batches(in: first.baseOffset..<range.upperBound) where !batch.isControl {
            do throws(RecordBatchError) {
                var cursor = try batch.records()
                while let record = try cursor.next() {
                    guard range.contains(record.offset) else { continue }
                    found.append(
                        RecordFingerprint(
                            offset: record.offset, key: record.key, value: record.value,
                            isTransactional: batch.header.isTransactional))
                }
            } catch {
                // Skip a batch that cannot be decoded. The comparison then reports its records as missing.
                continue
            }
        }
        return found
    }

    /// Returns the total size of the segments whose base offset is at least `offset`.
    func byteCount(from offset: Offset) -> Int {
        refresh()
        let unwritten = segments.last?.base ?? .zero >= offset ? unwrittenBatches : []
        return segments.filter { $0.base >= offset }.reduce(0) { $0 + $1.file.content.size }
            + unwritten.reduce(0) { $0 + $1.view.sizeInBytes }
    }

    /// Returns the batches of all closed segments, each with its location on disk.
    func closedSegmentBatches() -> [ClosedSegmentBatch] {
        refresh()
        var found: [ClosedSegmentBatch] = []
        for segment in segments.dropLast() {
            for (index, print) in segment.fingerprints.enumerated() {
                let start = index == 0 ? 0 : segment.ends[index - 1]
                found.append(
                    ClosedSegmentBatch(
                        path: "\(path)/\(segment.name)", bytes: start..<segment.ends[index],
                        offsets: print.baseOffset..<print.nextOffset))
            }
        }
        return found
    }

    // MARK: Incremental updates

    func refresh() {
        let found = disk.directory(at: path)
        let names = depth == .durable ? found?.durableSegments : found?.segments
        if found !== directory || names?.version != version {
            directory = found
            version = names?.version
            list(names?.rows ?? [])
        }
        while let segment = changedSegments.popLast() { parse(segment) }
    }

    private func list(_ rows: [SegmentFileIndex.Row]) {
        let named = rows.filter { $0.kind == .log }
        start = named.first?.base ?? rows.last { $0.kind == .snapshot }?.base ?? .zero
        segments = fingerprints(of: named)
        // Rewritten `.swap` segments replace their source segments, as they do during log recovery.
        let limit = rows.first { $0.kind == .cleaned }?.base ?? Offset(.max)
        for swap in fingerprints(of: rows.filter { $0.kind == .swap && $0.base < limit }) {
            parse(swap)
            let replaced = swap.base..<max(swap.end, swap.base.next)
            segments.removeAll { replaced.contains($0.base) }
            segments.insert(swap, at: segments.firstIndexAfter { $0.base > swap.base })
        }
    }

    /// Returns the batch fingerprints of each segment file in `rows`, and reuses the fingerprints of files that were
    /// already parsed.
    private func fingerprints(of rows: [SegmentFileIndex.Row]) -> [SegmentFingerprints] {
        var cursor = 0
        return rows.map { row in
            while cursor < segments.count, segments[cursor].base < row.base { cursor += 1 }
            if cursor < segments.count, segments[cursor].file === row.file,
                segments[cursor].name == row.name
            {
                return segments[cursor]
            }
            return observe(row)
        }
    }

    /// Creates the object that will hold the batch fingerprints of one segment file. The object starts out empty, and
    /// `parse` fills it later. Whenever the file changes, an observer marks the object so that `parse` reads the
    /// changed bytes again.
    private func observe(_ row: SegmentFileIndex.Row) -> SegmentFingerprints {
        let segment = SegmentFingerprints(row)
        let markChanged = { [weak self, weak segment] (position: Int) in
            guard let self, let segment else { return }
            if segment.changedFrom == nil { changedSegments.append(segment) }
            segment.changedFrom = min(position, segment.changedFrom ?? position)
        }
        switch depth {
        case .visible: row.file.contentObservers.append(markChanged)
        case .durable: row.file.durableContentObservers.append(markChanged)
        }
        markChanged(0)
        return segment
    }

    private func parse(_ segment: SegmentFingerprints) {
        guard let changedFrom = segment.changedFrom.take() else { return }
        let file = segment.file
        while let end = segment.ends.last, end > changedFrom {
            segment.ends.removeLast()
            segment.fingerprints.removeLast()
        }
        let content = depth == .durable ? file.durableContent : file.content
        var position = segment.ends.last ?? 0
        guard position < content.size else { return }
        let rest = content.read(at: position, count: content.size - position)
        var cursor = 0
        while cursor < rest.count {
            do throws(RecordBatchError) {
                let batch = try RecordBatchView(rest, at: cursor)
                // A torn write may have corrupted the base offset, which the CRC does not cover.
                guard batch.baseOffset >= segment.end else { return }
                cursor += batch.sizeInBytes
                position += batch.sizeInBytes
                segment.fingerprints.append(BatchFingerprint(batch))
                segment.ends.append(position)
            } catch {
                // An incomplete batch at the tail is not part of the log.
                return
            }
        }
    }
}

/// The location of a batch in a closed segment.
public struct ClosedSegmentBatch: Sendable {
    /// The path of the segment file.
    public let path: String
    /// The batch's byte range in the segment file.
    public let bytes: Range<Int>
    public let offsets: Range<Offset>
}

extension [BatchFingerprint] {
    /// Returns the index of the first batch whose next offset is greater than `offset`.
    func firstIndex(endingAfter offset: Offset) -> Int {
        firstIndexAfter { $0.nextOffset > offset }
    }
}
