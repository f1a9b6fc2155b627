internal import Bytes
internal import LogStorage
internal import Model
internal import SimulatedIO

/// The faults that damage a file of a broker while that broker is down, so that log recovery must find the damage.
extension FaultInjector {
    /// The number of bytes at the start of a file in which a bit may flip. A journal has only zeros after its groups.
    private static let damageableBytesMax = 128 << 10

    /// Returns whether the fault has taken effect, or nil if `fault` does not damage such a file.
    func injectIntoFile(_ fault: Fault) -> Bool? {
        guard [.manifestDamage, .journalDamage, .logEndLoss].contains(fault) else { return nil }
        let node = cluster.pick(cluster.brokers)
        guard node.isServing else { return false }
        if fault == .logEndLoss { return loseLogEnd(on: node) }
        let paths =
            fault == .journalDamage
            ? node.directories.map { "\($0)/\(JournalFile.name)" } : manifestPaths(on: node)
        let path = cluster.pick(paths)
        guard let size = node.disk.bytes(of: path)?.count, size > 0 else { return false }
        restart(node) {
            let position = cluster.randomInt(0...min(size, Self.damageableBytesMax) - 1)
            if cluster.isChosen(oneIn: 2) {
                cluster.timeline.add(
                    "disk of node \(node.id.rawValue) flips byte \(position) of \(path)")
                node.disk.flipBit(cluster.randomInt(0...7), ofByte: position, in: path)
            } else {
                shorten(path, to: cluster.pick([0, position]), on: node)
            }
        }
        return true
    }

    /// Returns the possible paths of the manifests of one partition. A manifest is the only durable record of a
    /// DeleteRecords request, so the partitions that receive such requests are excluded.
    private func manifestPaths(on node: SimulatedNode) -> [String] {
        let partition = cluster.pick(
            allPartitions.filter {
                [.zero, Offset(.max)].contains(cluster.checker.requestedStart(of: $0))
            })
        return node.directories.map { "\($0)/\(partition)/\(PartitionLog.manifestName)" }
    }

    /// Removes up to three of the newest segments of a log.
    ///
    /// This method shortens no segment. Recovery would set the partial batch aside as a committed record, and that
    /// finding needs an operator even after the replica has fetched the batch again.
    private func loseLogEnd(on node: SimulatedNode) -> Bool {
        let paths = node.paths(of: cluster.pick(durablePartitions), endingIn: ".log")
        guard replaced == nil, paths.count > 3 else { return false }
        replaced = node.id
        cluster.checker.exempt(node.id)
        restart(node) {
            for path in paths.suffix(cluster.randomInt(1...3)) {
                cluster.timeline.add("disk of node \(node.id.rawValue) loses \(path)")
                node.disk.remove(path)
            }
        }
        return true
    }

    private func shorten(_ path: String, to size: Int, on node: SimulatedNode) {
        cluster.timeline.add("disk of node \(node.id.rawValue) cuts \(path) to \(size) bytes")
        node.disk.resize(path, to: size)
    }

    /// Kills a broker, lets the kernel write its page cache to the disk, calls `damage`, and starts the broker again.
    /// The segments then have every record, so a damaged manifest or journal must not lose any record.
    private func restart(_ node: SimulatedNode, after damage: () -> Void) {
        node.kill()
        node.disk.writeBack()
        damage()
        node.start()
    }
}
