internal import Bytes
internal import InvariantChecking
internal import LogDirectories
internal import LogStorage
internal import Model
internal import SimulatedIO

/// The faults that damage a file of a broker while that broker is down, so that log recovery must find the damage.
extension FaultInjector {
    /// Damage is injected only within this number of bytes from the start of a file. Damage at a later position would
    /// often hit the unused end of a journal, which contains only zeros.
    private static let damageableBytesMax = 128 << 10

    /// Damages a log's manifest file, a journal or the end of a log while the broker is down. Returns whether the fault
    /// has taken effect, or nil if `fault` is not one of these file faults.
    func injectIntoFile(_ fault: Fault) -> Bool? {
        guard [.manifestDamage, .journalDamage, .logEndLoss, .tailLoss].contains(fault) else {
            return nil
        }
        let node = cluster.pick(cluster.brokers)
        guard node.isServing else { return false }
        if fault == .logEndLoss { return loseLogEnd(on: node) }
        if fault == .tailLoss { return loseTails(on: node) }
        if fault == .manifestDamage, cluster.isChosen(oneIn: 2) { return emptyAllManifests() }
        let candidates =
            fault == .journalDamage
            ? node.directories.map { "\($0)/\(JournalFile.name)" } : manifestPaths(on: node)
        let existing = candidates.filter { node.disk.bytes(of: $0)?.isEmpty == false }
        // Do not damage a journal on a full disk. Before the simulation damages a journal, it writes the journal's
        // batches to the segments. A full disk has no space for these batches.
        guard !existing.isEmpty, fault != .journalDamage || !node.disk.isFull else { return false }
        let paths = cluster.shuffled(existing).prefix(cluster.randomInt(1...existing.count))
        restart(node) {
            // The journal may hold the only local copy of some batches. Write these batches to the segments before
            // damaging the journal, so that the replica loses no records. The loss of such batches is tested by a
            // separate fault, `tailLoss`.
            if fault == .journalDamage { node.restoreSegmentsFromJournals() }
            for path in paths { damage(path, on: node) }
        }
        return true
    }

    /// Empties the logs' manifest files on all serving brokers. A manifest file stores its log's start offset. All
    /// replicas lose this file, so a replica cannot recover the stored offset from another replica.
    ///
    /// This fault can occur in production. Manifest files are named `.martlet_manifest.deleted`, so a cleanup script
    /// for `*.deleted` files would remove them.
    private func emptyAllManifests() -> Bool {
        for node in cluster.brokers where node.isServing {
            restart(node) {
                for path in manifestPaths(on: node) { shorten(path, to: 0, on: node) }
            }
        }
        return true
    }

    /// Flips a bit of a file, or shortens the file. If the file is a journal, this method sometimes removes the file
    /// instead.
    private func damage(_ path: String, on node: SimulatedNode) {
        if path.hasSuffix(JournalFile.name), cluster.isChosen(oneIn: 3) {
            cluster.timeline.add("disk of node \(node.id.rawValue) loses \(path)")
            // Truncate the file before removing it. Truncation marks the simulated disk as corrupted, but removal does
            // not. Without that mark, the invariant checker would report a violation when the broker reports data loss.
            node.disk.resize(path, to: 0)
            return node.disk.remove(path)
        }
        let size = node.disk.bytes(of: path)?.count ?? 1
        let position = cluster.randomInt(0...min(size, Self.damageableBytesMax) - 1)
        guard cluster.isChosen(oneIn: 2) else {
            return shorten(path, to: cluster.pick([0, position]), on: node)
        }
        cluster.timeline.add("disk of node \(node.id.rawValue) flips byte \(position) of \(path)")
        node.disk.flipBit(cluster.randomInt(0...7), ofByte: position, in: path)
    }

    /// Returns the paths of the log manifest files on `node` that fault injection may damage. The result excludes
    /// partitions that receive DeleteRecords requests. Only the manifest durably stores the log start offset that such
    /// a request sets, so damage to the manifest could undo the deletion.
    private func manifestPaths(on node: SimulatedNode) -> [String] {
        let partitions = allPartitions.filter {
            [.zero, Offset(.max)].contains(cluster.checker.requestedStart(of: $0))
        }
        return partitions.flatMap { node.paths(of: $0, endingIn: PartitionLog.manifestName) }
    }

    /// Removes up to three of the newest segments of a log, and may shorten the last remaining segment.
    private func loseLogEnd(on node: SimulatedNode) -> Bool {
        let partition = cluster.pick(durablePartitions)
        let paths = node.paths(of: partition, endingIn: ".log")
        guard replaced == nil, paths.count > 3 else { return false }
        replaced = node.id
        cluster.checker.exempt(node.id)
        let removedCount = cluster.randomInt(0...3)
        restart(node) {
            cluster.checker.willLoseLogEnd(of: partition, on: node.id)
            let last = paths[paths.count - removedCount - 1]
            if removedCount == 0 || cluster.isChosen(oneIn: 2) {
                let size = node.disk.bytes(of: last)?.count ?? 0
                shorten(last, to: cluster.randomInt(0...size), on: node)
            }
            for path in paths.suffix(removedCount) {
                cluster.timeline.add("disk of node \(node.id.rawValue) loses \(path)")
                node.disk.remove(path)
            }
        }
        return true
    }

    /// Kills a broker and damages its journals. The broker thereby loses acknowledged records that it had written to a
    /// journal but not yet to a segment file.
    private func loseTails(on node: SimulatedNode) -> Bool {
        let paths = node.directories.map { "\($0)/\(JournalFile.name)" }
            .filter { node.disk.bytes(of: $0)?.isEmpty == false }
        guard replaced == nil, !paths.isEmpty else { return false }
        replaced = node.id
        cluster.checker.exempt(node.id)
        restart(node) {
            cluster.checker.willLoseAllLogEnds(on: node.id)
            for path in paths { damage(path, on: node) }
        }
        return true
    }

    private func shorten(_ path: String, to size: Int, on node: SimulatedNode) {
        cluster.timeline.add("disk of node \(node.id.rawValue) cuts \(path) to \(size) bytes")
        node.disk.resize(path, to: size)
    }

    /// Kills a broker, calls `damage` to corrupt the broker's files, and starts the broker again.
    ///
    /// Before it calls `damage`, this method flushes the simulated page cache. Every acknowledged record is then on
    /// disk, either in a segment or in the broker's journal.
    private func restart(_ node: SimulatedNode, after damage: () -> Void) {
        node.kill()
        node.disk.writeBack()
        damage()
        node.start()
    }
}
