internal import Model

/// The kind of a request that a consumer group member sends.
enum CoordinatorRequestKind: Hashable, Sendable {
    /// FindCoordinator, which goes to any broker.
    case coordinator
    case join
    case sync
    case heartbeat
    case leave
    case commit(UInt64)
    case offsets(UInt64)

    /// True if the response is still handled after the membership has been reset.
    var outlivesMembership: Bool {
        switch self {
        case .coordinator, .leave, .commit, .offsets: true
        case .join, .sync, .heartbeat: false
        }
    }
}

/// A generator of client-side member IDs for KIP-848 (KIP-1082). IDs are random UUIDs in Kafka's base64 format.
enum MemberIDGenerator {
    static func make(_ random: inout PRNG) -> Identifier {
        // Set UUID version 4 and variant 1 (RFC 9562).
        let high = random.next() & ~0xF000 | 0x4000
        let low = random.next() & ~(0b11 << 62) | 0b10 << 62
        return Identifier(UUID(high: high, low: low).description)
    }
}
