internal import InvariantChecking
internal import Model
public import SimulatedIO

/// A disk or network slowdown that affects all nodes of a cluster at once.
public enum SlowdownCondition: Equatable, Sendable {
    /// Slow disks, on which every fsync takes the given time.
    case disks(sync: Duration)
    /// Every link between nodes has this round-trip time. A connection attempt takes two more round trips, as with TLS.
    case links(roundTrip: Duration)
    /// Every connection attempt between nodes first waits this long for the name server.
    case nameServer(lookup: Duration)
    /// Stalled disks, on which no fsync completes for the given time. The stall ends by itself.
    case stalledDisks(Duration)

    /// Returns a random slowdown. Consecutive seeds cycle through the four kinds.
    static func random(seed: UInt64) -> SlowdownCondition {
        var random = PRNG(seed: ~seed)
        func milliseconds(_ range: ClosedRange<Int>) -> Duration {
            .milliseconds(Int.random(in: range, using: &random))
        }
        return switch seed % 4 {
        case 1: .disks(sync: milliseconds(150...3_000))
        case 2: .links(roundTrip: milliseconds(300...2_000))
        case 3: .nameServer(lookup: milliseconds(1_000...8_000))
        default: .stalledDisks(milliseconds(6_000...40_000))
        }
    }

    /// How long a failover may take during this slowdown.
    var recoveryTimeout: Duration {
        switch self {
        case .disks(let delay), .links(let delay): .seconds(45) + delay * 50
        case .nameServer(let lookup): .seconds(45) + lookup * 8
        case .stalledDisks(let length): .seconds(45) + length
        }
    }

    var description: String {
        switch self {
        case .disks(let sync): "syncs of \(sync.inMilliseconds) ms"
        case .links(let roundTrip): "round trips of \(roundTrip.inMilliseconds) ms"
        case .nameServer(let lookup): "name lookups of \(lookup.inMilliseconds) ms"
        case .stalledDisks(let length): "all disks stall for \(length.inMilliseconds) ms"
        }
    }
}

extension SimulatedCluster {
    /// Applies a slowdown to all nodes. `SimulatedNetwork.healAll` ends it for links, and `SimulatedDisk.recover` for
    /// disks.
    public func slowDown(_ slowness: SlowdownCondition) {
        timeline.add(slowness.description)
        switch slowness {
        case .disks(let sync):
            for node in nodes { node.disk.extraSyncLatency = sync }
        case .links(let roundTrip):
            degradeAllLinks(.init(extraDelay: roundTrip / 2, connectDelay: roundTrip * 5 / 2))
        case .nameServer(let lookup): degradeAllLinks(.init(connectDelay: lookup))
        case .stalledDisks(let length):
            for node in nodes { node.disk.stall(for: length) }
        }
    }

    /// Gives all links between nodes the same quality. Clients are not affected.
    public func degradeAllLinks(_ quality: SimulatedNetwork.LinkQuality) {
        for from in nodes {
            for to in nodes where to !== from {
                network.degrade(from: from.host, to: to.host, quality)
            }
        }
    }
}
