internal import Model

/// The marker files with which earlier Martlet versions described a log. The files are empty, and their names hold the
/// values. Recovery converts the values into a manifest, and then removes the files.
struct LegacyMarkers {
    private static let prefix = ".martlet_"

    /// The names of all marker files.
    private(set) var names: [String] = []
    /// The numbers in each name, by the kind of marker.
    private var numbers: [Substring: [[Offset]]] = [:]

    init(_ files: [String]) {
        let kinds: Set<Substring> = [
            "segments", "sparse", "aborted", "compacted", "cut", "start", "tiered", "deleted",
            "gap",
            "accept_loss",
        ]
        for name in files where name.hasPrefix(Self.prefix) {
            let parts = name.dropFirst(Self.prefix.count).split(separator: ".")
            guard let kind = parts.first, kinds.contains(kind) else { continue }
            names.append(name)
            let values = parts.dropFirst().compactMap { Int64($0) }.filter { $0 >= 0 }
            numbers[kind, default: []].append(values.map { Offset($0) })
        }
    }

    private func values(_ kind: Substring, count: Int) -> [[Offset]] {
        numbers[kind, default: []].filter { $0.count == count }
    }

    private func ranges(_ kind: Substring) -> [Range<Offset>] {
        values(kind, count: 2).map { $0[0]..<max($0[0], $0[1]) }
    }

    /// The offsets of the sealed segments that were synced. After a power failure, two marker files may record such a
    /// range.
    var syncedSegments: Range<Offset>? {
        let all = ranges("segments")
        return all.first.map { all.reduce($0) { $0.clamped(to: $1) } }
    }

    /// The valid gaps between segments.
    var gaps: [Range<Offset>] { ranges("sparse") }

    /// Returns the number of entries that the transaction index of a segment must have.
    func abortedCount(inSegmentAt base: Offset) -> Int64 {
        values("aborted", count: 2).filter { $0[0] == base }.map { $0[1].rawValue }.max() ?? 0
    }

    /// Copies the other values of the marker files into `head`, the fixed-size part of a new manifest.
    func convert(into head: inout ManifestHead) {
        head.startOffset = values("start", count: 1).reduce(head.startOffset) { max($0, $1[0]) }
        head.gapEnd = values("compacted", count: 1).reduce(head.gapEnd) { max($0, $1[0]) }
        head.isTiered = numbers["tiered"] != nil
        head.isRecoveryPointStale = numbers["cut"] != nil
        head.retained = retained
        head.loss = values("gap", count: 1).map { $0[0] }.min().map {
            ReplicaHealth.Loss(provenEnd: $0, unreliableOffset: $0)
        }
    }

    /// The state of a log that is retained for an undeletion.
    var retained: DeletedLogState? {
        guard let values = values("deleted", count: 6).last, values[0] <= values[4] else {
            return nil
        }
        var state = DeletedLogState()
        (state.logStartOffset, state.recoveryPoint, state.cleanedUpTo) = (
            values[0], values[1], values[2]
        )
        (state.highWatermark, state.logEndOffset, state.size) = (
            values[3], values[4], values[5].rawValue
        )
        return state
    }
}
