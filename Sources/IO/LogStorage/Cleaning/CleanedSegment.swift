internal import LogDirectories
public import Model
internal import Ports
internal import ProducerState

/// The segment that compaction writes to replace a group of segments. As in Kafka, the new files get the suffix
/// `.cleaned`, then the suffix `.swap`, and then their final names.
///
///     .cleaned ─ prepareSwap ─▶ .swap ── completeSwap ─▶ final name
///         ▲                       │
///         └────── abortSwap ──────┘
///
/// On restart, `LogLoader.removeLeftoverFiles` discards the new files if any of them has the suffix `.cleaned`. It
/// completes the swap if all of them have the suffix `.swap`. Each rename that affects this decision is therefore made
/// durable before the next step:
///
/// - `prepareSwap` makes all `.cleaned` names durable before the first rename to `.swap`. A crash that loses some of
///   the renames therefore leaves a `.cleaned` file. `prepareSwap` then makes all `.swap` names durable before the log
///   may modify the old files.
/// - `abortSwap` durably renames the log file back to `.cleaned` before it removes any other file.
/// - `completeSwap` renames the log file before the index files, as Kafka does. If a crash leaves `.swap` index files
///   next to a log file with its final name, these indexes belong to that log file. This step relies on journaling file
///   systems preserving the order of renames within a directory.
public struct CleanedSegment: Sendable {
    private enum Stage: String {
        case cleaned = ".cleaned"
        case swap = ".swap"
        case inPlace = ""
    }

    let directory: String
    /// The base offsets of the segments that this compacted segment replaces, in ascending order.
    let replaced: [Offset]
    let segmentInfo: SealedSegmentInfo
    /// The producer state after the segment's batches, if the segment replaces missing records.
    var producers: ProducerStateTable?
    /// The tombstone removal end that the log must have before the swap.
    var tombstoneRemovalEnd = Offset.zero

    /// The offset range that the replaced segments cover.
    public var offsets: Range<Offset> { segmentInfo.baseOffset..<segmentInfo.nextOffset }

    private static let indexes = SegmentRewriter.kinds.filter { $0 != .log }

    /// Durably renames the files from `.cleaned` to `.swap`. After this returns, a restart completes the swap.
    func prepareSwap(on fileSystem: any FileSystem) throws(LogError) {
        try syncDirectoryEntries(on: fileSystem)
        for kind in indexes { try rename(kind, .cleaned, to: .swap, on: fileSystem) }
        try rename(.log, .cleaned, to: .swap, on: fileSystem)
        try syncDirectoryEntries(on: fileSystem)
    }

    /// Reverts a complete or partial `prepareSwap` and removes the files.
    func abortSwap(on fileSystem: any FileSystem) throws(LogError) {
        do throws(LogError) {
            try rename(.log, .swap, to: .cleaned, on: fileSystem)
        } catch .file(let error) where error.kind == .notFound {
            // The log file had not been renamed to `.swap` yet.
        }
        try syncDirectoryEntries(on: fileSystem)
        try remove(Self.indexes, [.swap, .cleaned], on: fileSystem)
        try syncDirectoryEntries(on: fileSystem)
        try remove([.log], [.cleaned], on: fileSystem)
    }

    /// Removes the `.cleaned` files of a compacted segment that was never prepared for a swap.
    func discard(on fileSystem: any FileSystem) throws(LogError) {
        try remove(SegmentRewriter.kinds, [.cleaned], on: fileSystem)
    }

    /// Drops the `.swap` suffix from the files. The replaced segments must already have been renamed.
    func completeSwap(on fileSystem: any FileSystem) throws(LogError) {
        try rename(.log, .swap, to: .inPlace, on: fileSystem)
        for kind in indexes { try rename(kind, .swap, to: .inPlace, on: fileSystem) }
    }

    /// The kinds of index file that were written. A transaction index exists only if there are aborted transactions.
    private var indexes: [SegmentFileKind] {
        Self.indexes.filter { $0 != .transactionIndex || !segmentInfo.aborted.isEmpty }
    }

    private func path(_ kind: SegmentFileKind, _ stage: Stage) -> String {
        SegmentRewriter.path(segmentInfo.baseOffset, kind, in: directory, stage.rawValue)
    }

    private func syncDirectoryEntries(on fileSystem: any FileSystem) throws(LogError) {
        let directory = directory
        try onDisk { () throws(FileError) in try fileSystem.syncDirectory(directory) }
    }

    private func rename(
        _ kind: SegmentFileKind, _ from: Stage, to: Stage, on fileSystem: any FileSystem
    ) throws(LogError) {
        let (source, target) = (path(kind, from), path(kind, to))
        try onDisk { () throws(FileError) in try fileSystem.rename(source, to: target) }
    }

    private func remove(
        _ kinds: [SegmentFileKind], _ stages: [Stage], on fileSystem: any FileSystem
    ) throws(LogError) {
        for kind in kinds {
            for stage in stages {
                try SegmentRewriter.remove(path(kind, stage), on: fileSystem)
            }
        }
    }
}
