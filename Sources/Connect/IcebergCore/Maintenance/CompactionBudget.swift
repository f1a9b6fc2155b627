package import IcebergFormat
package import Model

/// A token bucket that limits the weight of the files that compactions rewrite, and the frequency of planning.
///
/// Appends earn only a part of their weight, so a backfill is mostly compacted after it has ended.
package struct CompactionBudget: Sendable {
    private static let weightPerSecond: Int64 = 512 << 10
    private static let weightPerSnapshot: Int64 = 512 << 10
    /// The weight that added files earn, in percent of their own weight. An upsert must pay for the rewrite of the rows
    /// that surround the deleted row.
    private static let earnedPercent: (append: Int64, upsert: Int64) = (25, 1_600)
    /// The balance that planning requires for each file of the table, because planning reads all manifests.
    private static let planningWeightPerFile: Int64 = 512
    /// The share of new files, in percent of all files, at which the next plan is due.
    private static let newFilesPercent: Int64 = 10
    /// The time after which a single new file makes the next plan due.
    private static let planningInterval = Duration.seconds(600)

    package private(set) var balance: Int64 = 0
    private var observed: (headID: Int64, time: Timestamp)?
    private var plannedAt: Timestamp?
    private var totalFiles: Int64 = 0
    private var newFiles: Int64 = 0
    private var deferredWeight: Int64?

    package init() {}

    /// Credits the time and the snapshots since the previous call. The first call credits only the head.
    package mutating func observe(head: Snapshot, of table: TableMetadata, now: Timestamp) {
        if let observed {
            let elapsed = min(max(now - observed.time, .zero), Self.planningInterval)
            earn(elapsed.inMilliseconds * Self.weightPerSecond / 1_000)
        }
        if observed?.headID != head.id {
            let added = observed == nil ? [head] : table.ancestors(of: head.id)
            for snapshot in added.prefix(while: { $0.id != observed?.headID }) {
                earn(for: snapshot)
            }
        }
        totalFiles =
            (head.counter("total-data-files") ?? 0) + (head.counter("total-delete-files") ?? 0)
        observed = (head.id, now)
    }

    package func isPlanDue(now: Timestamp) -> Bool {
        let planningWeight = min(
            totalFiles * Self.planningWeightPerFile, CompactionPlanner.weightMax)
        guard balance >= planningWeight else { return false }
        guard let plannedAt else { return true }
        if let deferredWeight, balance >= deferredWeight { return true }
        return newFiles > 0
            && (newFiles * 100 >= totalFiles * Self.newFilesPercent
                || now - plannedAt >= Self.planningInterval)
    }

    /// Charges the groups of a plan.
    package mutating func spend(
        on groups: [CompactionGroup], deferredWeight: Int64?, now: Timestamp
    ) {
        balance -= groups.reduce(0) { $0 + $1.weight }
        (plannedAt, newFiles, self.deferredWeight) = (now, 0, deferredWeight)
    }

    /// Makes the next plan due after a compaction that was not committed.
    package mutating func discardPlan() { plannedAt = nil }

    private mutating func earn(for snapshot: Snapshot) {
        let files =
            (snapshot.counter("added-data-files") ?? 0)
            + (snapshot.counter("added-delete-files") ?? 0)
        // The output of a compaction counts too, because it may complete the next tier.
        newFiles = min(newFiles + files, Int64(Int32.max))
        guard snapshot.operation != .replace else { return }
        let weight = CompactionPlanner.weight(
            bytes: snapshot.counter("added-files-size") ?? 0,
            rows: snapshot.counter("added-records") ?? 0)
        let percent =
            snapshot.operation == .append ? Self.earnedPercent.append : Self.earnedPercent.upsert
        earn(Self.weightPerSnapshot + weight * percent / 100)
    }

    private mutating func earn(_ weight: Int64) {
        balance = min(balance + weight, CompactionPlanner.weightMax)
    }
}
