internal import Bytes
internal import Journaling
internal import Model
internal import Ports
internal import Records

/// The replay of the journal entries of one log.
struct LogReplay {
    let location: LogLocator.Location
    /// The journal entries that the replay still has to write to the log's segments. The entries omit any bytes that
    /// are already durable in the segments.
    private var pending: [JournalEntry] = []
    /// The offset after the last batch that the replay has written to the log.
    private(set) var end: Offset?
    private(set) var writtenSegments: [String] = []
    /// This log's partition if the replay has found batches to restore, and nil otherwise. A batch must be restored if
    /// it is in the journal but missing from the log's segments.
    private(set) var restoredPartition: TopicPartition?
    private(set) var unmatched: JournalReplay.UnmatchedLog?

    init(_ location: LogLocator.Location) { self.location = location }

    static func segmentPath(_ baseOffset: Offset, in logPath: String) -> String {
        PathName.join(logPath, PathName.padded(baseOffset.rawValue, width: 20) + ".log")
    }

    mutating func add(_ entry: JournalEntry) {
        switch location {
        case .replaced: break
        case .unknown: addUnmatched(entry, .noManifest)
        case .found(_, let target):
            switch target.action(for: entry) {
            case .ignore: break
            case .setAside: addUnmatched(entry, .conflict)
            case .write(let syncedBytes):
                guard unmatched == nil else { return addUnmatched(entry, .conflict) }
                var rest = entry
                (rest.position, rest.batches) = (
                    entry.position + syncedBytes, entry.batches.suffix(from: syncedBytes)
                )
                pending.append(rest)
            }
        }
    }

    /// Remembers a journal entry that the replay cannot write to its log.
    ///
    /// A truncation invalidates all earlier entries, so this method keeps only the entries with the highest generation.
    private mutating func addUnmatched(
        _ entry: JournalEntry, _ cause: JournalReplay.UnmatchedLog.Cause
    ) {
        guard let earlier = unmatched, earlier.source.generation >= entry.source.generation else {
            unmatched = JournalReplay.UnmatchedLog(
                source: entry.source, offsets: entry.offsets, cause: cause)
            return
        }
        guard earlier.source == entry.source else { return }
        let start = min(earlier.offsets.lowerBound, entry.offsets.lowerBound)
        unmatched?.offsets = start..<max(earlier.offsets.upperBound, entry.offsets.upperBound)
    }

    /// Writes the pending journal entries to the log's segments. Entries that are adjacent in a segment share one
    /// write.
    mutating func write(isDryRun: Bool, on fileSystem: any FileSystem) throws(LogError) {
        guard case .found(let logPath, _) = location else { return }
        var rest = pending[...]
        pending = []
        while let first = rest.first {
            let count =
                zip(rest, rest.dropFirst())
                .prefix { $0.segment == $1.segment && $0.endPosition == $1.position }.count + 1
            let run = rest.prefix(count)
            let path = Self.segmentPath(first.segment, in: logPath)
            let batches = SharedBytes(joining: run.map(\.batches))
            let present = try onDisk { () throws(FileError) in
                guard fileSystem.exists(path) else { return SharedBytes.empty }
                return try fileSystem.open(path, .read).read(
                    at: Int64(first.position), count: batches.count)
            }
            guard present == batches || !Self.hasOtherBatch(present, than: batches) else {
                for entry in rest { addUnmatched(entry, .conflict) }
                return
            }
            if present != batches { restoredPartition = first.source.partition }
            if !isDryRun {
                try onDisk { () throws(FileError) in
                    try Self.write(
                        batches, at: Int64(first.position), toSegment: path, on: fileSystem)
                }
                if writtenSegments.last != path { writtenSegments.append(path) }
            }
            end = run.last?.offsets.upperBound
            rest = rest.dropFirst(count)
        }
    }

    /// Writes batches to a segment file at `position`.
    ///
    /// If the file ends before `position`, it has lost bytes that were already synced, and the write fills the gap with
    /// zeros. In that case, this method first removes the segment's offset index, so that recovery reads the whole
    /// segment and detects the loss.
    private static func write(
        _ batches: SharedBytes, at position: Int64, toSegment path: String,
        on fileSystem: any FileSystem
    ) throws(FileError) {
        let file = try fileSystem.open(path, .create)
        if try file.size() < position {
            try fileSystem.removeTree(path.dropLast("log".count) + "index")
        }
        try file.write([batches], at: position)
    }

    /// Returns true if the segment and the journal have different valid record batches at the same file position. A
    /// power loss alone cannot cause such a conflict. The conflict means that the segment has lost the original
    /// batches, and that other batches were later appended in their place.
    ///
    /// - Parameter present: The bytes that the segment file has now.
    /// - Parameter batches: The journal's copy of the same part of the segment file.
    private static func hasOtherBatch(_ present: SharedBytes, than batches: SharedBytes) -> Bool {
        var position = 0
        while position < present.count, let expected = validBatch(in: batches, at: position) {
            if let found = validBatch(in: present, at: position), found.crc != expected.crc {
                return true
            }
            position += expected.sizeInBytes
        }
        return false
    }

    private static func validBatch(in bytes: SharedBytes, at position: Int) -> RecordBatchView? {
        do throws(RecordBatchError) {
            let batch = try RecordBatchView(bytes, at: position)
            return batch.isCRCValid() ? batch : nil
        } catch {
            // Invalid bytes are not an error here. The batch is torn or missing, and the replay will rewrite it.
            return nil
        }
    }
}
