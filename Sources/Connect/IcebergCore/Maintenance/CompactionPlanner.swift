package import IcebergFormat
package import Model

/// The data files of one partition that a compaction rewrites as one file.
package struct CompactionGroup: Hashable, Sendable {
    /// The UUIDs in the names of the files.
    package let fileIDs: [UUID]
    /// The total weight of the files.
    package let weight: Int64
    /// The estimated gain for a scan, in files that it no longer opens.
    let gain: Int64
}

/// The selection of the data files to compact (Java's `BinPackRewriteFilePlanner`).
///
/// The **weight** of a file estimates the work of rewriting it. It is the file's size, but at least `rowWeight` for
/// each row. The planner keeps only a few numbers of each file. It must receive the delete files before the data files.
package struct CompactionPlanner: Sendable {
    private struct Candidate {
        let id: UUID
        let weight: Int64
        /// The share of the weight that belongs to deleted rows.
        let deletedWeight: Int64

        var hasManyDeletes: Bool { deletedWeight * 100 >= weight * deletedPercentMax }
    }

    /// The maximum weight of one compaction. Files of more than a quarter of this weight are not merged.
    package static let weightMax: Int64 = 64 << 20
    /// The maximum number of data files of one compaction.
    static let filesMax = 4_000
    /// The share of deleted rows at which a file of any size is rewritten.
    static let deletedPercentMax: Int64 = 10
    static let rowWeight: Int64 = 8
    private static let tiers = SizeTiers(floor: 256 << 10, totalMax: weightMax, inputsMax: filesMax)

    private let locations: FileLocations
    private var hasEqualityDeletes = false
    private var deletedRows: [UUID: Int64] = [:]
    private var partitionIndexes: [SpecPartition: Int] = [:]
    private var partitions: [[Candidate]] = []

    package init(locations: FileLocations) { self.locations = locations }

    static func weight(bytes: Int64, rows: Int64) -> Int64 {
        max(1, min(bytes, weightMax), min(rows, weightMax / rowWeight) * rowWeight)
    }

    package mutating func add(_ file: DataFile) {
        switch file.content {
        case .equalityDeletes: hasEqualityDeletes = true
        case .positionDeletes:
            guard let id = file.soleDataFile.flatMap(locations.sinkFileID) else { return }
            deletedRows[id, default: 0] += min(file.recordCount, Int64(RowPositions.rowsMax))
        case .data: addDataFile(file)
        }
    }

    /// Returns the groups that fit into `budget`, preferring a high gain for the weight, and the weight of the lightest
    /// group that must wait.
    ///
    /// A snapshot with equality deletes has no groups, because these deletes would not apply to the rewritten rows.
    package func plan(budget: Int64) -> (groups: [CompactionGroup], deferredWeight: Int64?) {
        guard !hasEqualityDeletes else { return ([], nil) }
        var (groups, deferred) = ([CompactionGroup](), Int64?.none)
        var (weightLeft, filesLeft) = (budget, Self.filesMax)
        let all = partitions.flatMap(Self.groups(of:))
        for group in all.sorted(by: { $0.gain * $1.weight > $1.gain * $0.weight }) {
            if group.weight <= weightLeft, group.fileIDs.count <= filesLeft {
                groups.append(group)
                weightLeft -= group.weight
                filesLeft -= group.fileIDs.count
            } else {
                deferred = min(deferred ?? .max, group.weight)
            }
        }
        return (groups, deferred)
    }

    private mutating func addDataFile(_ file: DataFile) {
        guard let id = locations.sinkFileID(of: file.path) else { return }
        let weight = Self.weight(bytes: file.fileSizeInBytes, rows: file.recordCount)
        let deleted = min(
            deletedRows[id, default: 0], file.recordCount, Int64(RowPositions.rowsMax))
        let candidate = Candidate(
            id: id, weight: weight, deletedWeight: weight * deleted / max(file.recordCount, 1))
        guard candidate.hasManyDeletes || weight * SizeTiers.growthFactor <= Self.weightMax else {
            return
        }
        let index = partitionIndexes[SpecPartition(file)] ?? partitions.count
        if index == partitions.count {
            partitionIndexes[SpecPartition(file)] = index
            partitions.append([])
        }
        partitions[index].append(candidate)
    }

    private static func groups(of partition: [Candidate]) -> [CompactionGroup] {
        var rest = partition.sorted { $0.weight < $1.weight }[...]
        var groups: [[Candidate]] = []
        while case let count = tiers.mergeCount(ofAscending: rest.lazy.map(\.weight)), count > 0 {
            groups.append(Array(rest.prefix(count)))
            rest = rest.dropFirst(count)
        }
        // The remaining files with many deletes are rewritten anyway, so merging them costs nothing more.
        var remainingWeight: Int64 = 0
        for candidate in rest where candidate.hasManyDeletes {
            if candidate.weight > remainingWeight {
                groups.append([])
                remainingWeight = weightMax
            }
            groups[groups.count - 1].append(candidate)
            remainingWeight -= candidate.weight
        }
        return groups.map { files in
            let deleteFiles = files.count { $0.deletedWeight > 0 }
            let deletedWeight = files.reduce(0) { $0 + $1.deletedWeight }
            return CompactionGroup(
                fileIDs: files.map(\.id), weight: files.reduce(0) { $0 + $1.weight },
                gain: Int64(files.count - 1 + deleteFiles) + deletedWeight / tiers.floor)
        }
    }
}
