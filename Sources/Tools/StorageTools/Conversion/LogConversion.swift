internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports

/// The conversion of the legacy messages in one log of a stopped node (docs/design/storage.md).
///
/// The conversion changes no offset and no producer's batch, so the checkpoint files and the producer snapshots stay
/// valid.
struct LogConversion {
    /// The segments of a verified log that have legacy messages, in ascending order.
    struct Plan {
        var segments: [(conversion: SegmentConversion, summary: SegmentConversion.Summary)] = []

        var messageCount: Int { segments.reduce(0) { $0 + $1.summary.messageCount } }
        var oldBytes: Int { segments.reduce(0) { $0 + $1.summary.oldBytes } }
        var newBytes: Int { segments.reduce(0) { $0 + $1.summary.newBytes } }

        /// The peak of the additional disk space, without the indexes. A segment and its replacement exist together.
        var requiredBytes: Int {
            var (growth, peak) = (0, 0)
            for (_, summary) in segments.reversed() {
                peak = max(peak, growth + summary.newBytes)
                growth += summary.newBytes - summary.oldBytes
            }
            return peak
        }
    }

    /// The largest size of a segment. An offset index stores byte positions as 32-bit integers.
    var segmentBytesMax = Int(Int32.max)

    private let swap: SegmentSwap
    private let copyTime: (String, String) throws(FileError) -> Void

    /// - Parameter copyTime: Gives the file at the second path the modification time of the file at the first path.
    init(
        in directory: String, on fileSystem: any FileSystem,
        copyTime: @escaping (String, String) throws(FileError) -> Void
    ) {
        swap = SegmentSwap(directory: directory, fileSystem: fileSystem)
        self.copyTime = copyTime
    }

    /// Verifies the whole log without changing it. Returns nil if the log needs no conversion.
    func plan() throws(LogError) -> Plan? {
        if try !hasForeignSwap(), try !hasLegacyMessage() { return nil }
        var plan = Plan()
        var (nextOffset, epoch) = (Offset.zero, LeaderEpoch.none)
        for name in try segments() {
            let conversion = SegmentConversion(
                baseOffset: name.offset, precedingEpoch: epoch, swap: swap)
            let summary = try conversion.examine(from: nextOffset)
            (nextOffset, epoch) = (summary.nextOffset, summary.leaderEpoch)
            if summary.messageCount > 0 { plan.segments.append((conversion, summary)) }
        }
        return plan
    }

    /// Replaces the segments of `plan`. After a failure, each segment is either converted or unchanged.
    ///
    /// - Parameter progress: Receives the base offset of each segment after its replacement.
    func run(_ verified: Plan, progress: (Offset) -> Void) throws(LogError) {
        var plan = verified
        if try onDisk({ () throws(FileError) in try swap.isInterrupted() }) {
            try removeDeletedFiles()
            try swap.recover()
            plan = try self.plan() ?? Plan()
        }
        try checkFreeSpace(for: plan)
        try removeDeletedFiles()
        // The oldest segment comes last. A node recognizes an old log by that segment, so it cannot open a log that is
        // only partly converted.
        for (conversion, _) in plan.segments.reversed() {
            let ranges: [Range<Offset>]
            do throws(LogError) {
                ranges = try conversion.write(segmentBytesMax: segmentBytesMax, copyTime: copyTime)
            } catch {
                try onDisk { () throws(FileError) in try swap.discardUncommitted() }
                throw error
            }
            try onDisk { () throws(FileError) in
                try swap.commit()
                try swap.install(replacing: ranges)
            }
            progress(conversion.baseOffset)
        }
    }

    private func segments(_ suffix: String = "") throws(LogError) -> [SegmentFileName] {
        try onDisk { () throws(FileError) in try swap.files(suffix) }.filter { $0.kind == .log }
    }

    /// Searches all entries, because a change of `message.format.version` does not start a new segment.
    private func hasLegacyMessage() throws(LogError) -> Bool {
        for name in try segments() {
            var reader = try SegmentEntryReader(swap.path(name), on: swap.fileSystem)
            while let entry = try reader.nextUnverified() {
                if LegacyMessage.isLegacy(entry) { return true }
            }
        }
        return false
    }

    /// Returns true if Kafka or an earlier conversion has left an interrupted swap. A log with a manifest belongs to
    /// Martlet's own cleaner and recovery.
    private func hasForeignSwap() throws(LogError) -> Bool {
        if try ReadOnlyLog(in: swap.directory, on: swap.fileSystem).hasManifest { return false }
        return try onDisk { () throws(FileError) in try swap.isInterrupted() }
    }

    private func checkFreeSpace(for plan: Plan) throws(LogError) {
        let free = try onDisk { () throws(FileError) in
            try swap.fileSystem.freeBytes(at: swap.directory)
        }
        guard Int64(plan.requiredBytes) > free else { return }
        throw .file(
            FileError(
                .noSpace, operation: "convert", path: swap.directory,
                reason: "the conversion needs \(plan.requiredBytes) bytes, but \(free) are free"))
    }

    /// Removes the `.deleted` files, as Kafka does when it opens a log. They include the log's manifest, whose byte
    /// positions must not describe a converted segment.
    private func removeDeletedFiles() throws(LogError) {
        try onDisk { () throws(FileError) in
            for entry in try swap.fileSystem.list(swap.directory)
            where entry.name.hasSuffix(".deleted") {
                try swap.fileSystem.remove(PathName.join(swap.directory, entry.name))
            }
            try swap.fileSystem.syncDirectory(swap.directory)
        }
    }
}
