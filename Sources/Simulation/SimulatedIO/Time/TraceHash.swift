internal import Bytes
internal import Model

/// A running hash of the simulation's events. Two runs of the same seed must end with the same hash.
public struct TraceHash: Hashable, Sendable {
    public private(set) var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    /// The number of events added to the trace hash.
    public private(set) var count = 0

    /// Adds an event to the hash. The arity is fixed because allocating an array would cost more than the event itself.
    mutating func record(
        _ kind: Kind, _ a: UInt64, _ b: UInt64 = 0, _ c: UInt64 = 0, _ d: UInt64 = 0,
        at now: Instant
    ) {
        count += 1
        mix(UInt64(kind.rawValue))
        mix(UInt64(bitPattern: now.nanoseconds))
        mix(a)
        mix(b)
        mix(c)
        mix(d)
    }

    /// Mixes a value into the hash. Uses FNV-1a over 64-bit words, with an xorshift so that the high bits affect the
    /// low bits.
    private mutating func mix(_ value: UInt64) {
        hash = (hash ^ value) &* 0x100_0000_01b3
        hash ^= hash >> 29
    }

    enum Kind: UInt8 {
        case turn, arrival, write, sync, directory, loss, fault
    }
}
