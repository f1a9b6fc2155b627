internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// Faults in the small state files that nodes store next to their logs: the recovery point, cleaner, high watermark and
/// leader epoch checkpoints, and `quorum-state`.
extension FaultInjector {
    /// Tracks the injected fault in which checkpoint writes fail or hang. It has its own random generator, so it does
    /// not affect the simulation's other random choices.
    struct CheckpointFault {
        var random: PRNG
        /// The time at which the fault ends. The fault occurs at most once per run.
        var end: Instant?

        init(seed: UInt64) { random = PRNG(seed: seed ^ 0xb00c) }

        mutating func milliseconds(_ range: ClosedRange<Int>) -> Duration {
            .milliseconds(range.lowerBound + random.nextInt(range.count))
        }
    }

    private enum Ending {
        case recovery
        case kill
        case powerLoss
    }

    /// Randomly schedules a period in which checkpoint writes fail or hang while everything else works. The logs keep
    /// growing, rolling and being compacted, which would not happen on a freshly restarted node. The period usually
    /// ends with a crash, so the restarted processes find stale checkpoints.
    ///
    /// - Returns: True if other faults must be suspended for now.
    func injectCheckpointFault() -> Bool {
        guard var fault = checkpointFault, !cluster.time.isHalted else { return false }
        defer { checkpointFault = fault }
        if let end = fault.end { return cluster.time.now < end }
        guard fault.random.nextInt(4) == 0 else { return false }
        healAllFaults()
        let start = fault.milliseconds(500...2_000)
        let length = fault.milliseconds(2_000...4_500)
        fault.end = cluster.time.now + start + length
        cluster.time.schedule(after: start) { [weak self] in self?.beginCheckpointFault(for: length)
        }
        return true
    }

    private func beginCheckpointFault(for length: Duration) {
        guard var fault = checkpointFault, !isOver, !cluster.time.isHalted else { return }
        defer { checkpointFault = fault }
        faultCount += 1
        injectedFaults.insert(.checkpointFailure)
        let one = cluster.nodes[fault.random.nextInt(cluster.nodes.count)]
        let affected = fault.random.nextInt(4) == 0 ? [one] : cluster.nodes
        if fault.random.nextInt(2) == 0 {
            for node in affected { hang(node, for: length, &fault.random) }
        } else {
            failCheckpointWrites(of: affected, &fault.random)
        }
        let ending: Ending =
            switch fault.random.nextInt(8) {
            case 0: .recovery
            case 1...4: .kill
            default: .powerLoss
            }
        let delay = fault.milliseconds(5...500)
        cluster.time.schedule(after: length) { [weak self] in
            self?.endCheckpointFault(of: affected, with: ending, delay)
        }
    }

    private func hang(_ node: SimulatedNode, for length: Duration, _ random: inout PRNG) {
        // Hang one thread of a random log directory. Each log directory has four threads:
        //
        // 1. A thread for fsyncs and checkpoints.
        // 2. A thread for slow background work.
        // 3. A thread for the journal.
        // 4. A thread that writes the logs' tails to their segments.
        let thread = 4 * random.nextInt(node.directories.count) + [1, 1, 3, 4][random.nextInt(4)]
        markForRestart(node)
        node.disk.hang(thread: thread, for: length)
        cluster.timeline.add("thread \(thread) of node \(node.id.rawValue)'s disk hangs")
    }

    private func failCheckpointWrites(of affected: [SimulatedNode], _ random: inout PRNG) {
        let steps = FileReplacementFault.Step.allCases
        let step = steps[random.nextInt(steps.count)]
        let names = random.nextInt(3) == 0 ? "" : "-offset-checkpoint"
        let cause = "cannot replace its files *\(names): \(step.rawValue) fails"
        for node in affected {
            markForRestart(node)
            node.disk.replacementFault = FileReplacementFault(step, of: names)
            cluster.timeline.add("node \(node.id.rawValue) \(cause)")
        }
    }

    private func endCheckpointFault(
        of affected: [SimulatedNode], with ending: Ending, _ delay: Duration
    ) {
        guard !isOver, !cluster.time.isHalted else { return }
        for node in affected {
            switch ending {
            case .recovery: break
            case .kill: node.kill()
            case .powerLoss: losePower(node)
            }
            node.disk.replacementFault = nil
            cluster.timeline.add("node \(node.id.rawValue) can write its checkpoints again")
            start(node, after: delay)
        }
    }
}
