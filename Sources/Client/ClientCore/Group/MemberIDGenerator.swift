internal import Model

/// A generator of client-side member IDs for KIP-848 (KIP-1082). IDs are random UUIDs in Kafka's base64 format.
enum MemberIDGenerator {
    static func make(_ random: inout PRNG) -> Identifier {
        // Set UUID version 4 and variant 1 (RFC 9562).
        let high = random.next() & ~0xF000 | 0x4000
        let low = random.next() & ~(0b11 << 62) | 0b10 << 62
        return Identifier(UUID(high: high, low: low).description)
    }
}
