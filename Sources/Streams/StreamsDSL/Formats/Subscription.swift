import Serialization
import StreamsCore

/// A request from a row of the left table of a foreign-key join to the task that owns its foreign key (KIP-213).
///
/// The layout is `version ‖ instruction ‖ hash ‖ primary key ‖ primary partition`. The high bit of the version is
/// set if there is no hash, and version 0 has no partition.
struct Subscription {
    enum Instruction: UInt8 {
        case unsubscribe, unsubscribeAndRespond, respondAlways, respondIfFound
    }

    var instruction: Instruction
    /// The hash of the left table's row value, or nil if the row was deleted.
    var hash: [UInt8]?
    var primaryKey: [UInt8]
    var primaryPartition: Int32?

    static var serde: Serde<Subscription> {
        Serde(
            serialize: { subscription, _ in
                let version: UInt8 = subscription.primaryPartition == nil ? 0 : 1
                var bytes = [version | (subscription.hash == nil ? 0x80 : 0)]
                bytes.append(subscription.instruction.rawValue)
                bytes += subscription.hash ?? []
                bytes += subscription.primaryKey
                if let partition = subscription.primaryPartition { bytes.append(int32: partition) }
                return bytes
            },
            deserialize: { bytes, _ in
                let first = bytes.first ?? 0
                let start = first & 0x80 == 0 ? 18 : 2
                let end = bytes.count - (first & 0x7F == 0 ? 0 : 4)
                guard first & 0x7F <= 1, start <= end,
                    let instruction = Instruction(rawValue: bytes[1])
                else { throw SerializationError("The record is not a foreign-key subscription.") }
                return Subscription(
                    instruction: instruction, hash: start == 2 ? nil : Array(bytes[2..<start]),
                    primaryKey: Array(bytes[start..<end]),
                    primaryPartition: end == bytes.count ? nil : bytes.int32(at: end))
            })
    }
}

/// The response to a ``Subscription``. The layout is `version ‖ hash ‖ foreign value`.
struct SubscriptionResponse<Value> {
    var hash: [UInt8]?
    var value: Value?
    /// The partition of the left table to which the response is sent. This field is not serialized.
    var primaryPartition: Int32?

    static func serde(_ inner: Serde<Value>) -> Serde<SubscriptionResponse> {
        Serde(
            serialize: { response, context in
                let value = try response.value.map { try inner.serialize($0, context: context) }
                let version: [UInt8] = [response.hash == nil ? 0x80 : 0]
                return version + (response.hash ?? []) + (value ?? [])
            },
            deserialize: { bytes, context in
                let start = bytes.first == 0 ? 17 : 1
                guard start <= bytes.count, bytes[0] & 0x7F == 0 else {
                    throw SerializationError("The record is not a foreign-key response.")
                }
                var response = SubscriptionResponse(
                    hash: start == 1 ? nil : Array(bytes[1..<start]))
                // As in Kafka, an empty foreign value cannot be distinguished from a missing value.
                if start < bytes.count {
                    response.value = try inner.deserialize(Array(bytes[start...]), context: context)
                }
                return response
            })
    }
}

/// Returns the 128-bit x64 MurmurHash3 of `bytes` with Kafka's seed, as two big-endian halves.
func murmur3(_ bytes: [UInt8]) -> [UInt8] {
    let (c1, c2): (UInt64, UInt64) = (0x87C3_7B91_1142_53D5, 0x4CF5_AD43_2745_937F)
    func rotatedLeft(_ value: UInt64, _ bits: UInt64) -> UInt64 {
        value << bits | value >> (64 - bits)
    }
    /// Reads up to eight little-endian bytes.
    func littleEndianWord(at start: Int) -> UInt64 {
        var word: UInt64 = 0
        for index in stride(from: min(start + 8, bytes.count) - 1, through: start, by: -1) {
            word = word << 8 | UInt64(bytes[index])
        }
        return word
    }
    func finalizeHash(_ hash: UInt64) -> UInt64 {
        var hash = (hash ^ hash >> 33) &* 0xFF51_AFD7_ED55_8CCD
        hash = (hash ^ hash >> 33) &* 0xC4CE_B9FE_1A85_EC53
        return hash ^ hash >> 33
    }
    var (h1, h2): (UInt64, UInt64) = (104_729, 104_729)
    for start in stride(from: 0, to: bytes.count, by: 16) {
        let isFullBlock = start + 16 <= bytes.count
        h1 ^= rotatedLeft(littleEndianWord(at: start) &* c1, 31) &* c2
        if isFullBlock { h1 = (rotatedLeft(h1, 27) &+ h2) &* 5 &+ 0x52DC_E729 }
        h2 ^= rotatedLeft(littleEndianWord(at: start + 8) &* c2, 33) &* c1
        if isFullBlock { h2 = (rotatedLeft(h2, 31) &+ h1) &* 5 &+ 0x3849_5AB5 }
    }
    h1 ^= UInt64(bytes.count)
    h2 ^= UInt64(bytes.count)
    h1 &+= h2
    h2 &+= h1
    (h1, h2) = (finalizeHash(h1), finalizeHash(h2))
    h1 &+= h2
    h2 &+= h1
    var result: [UInt8] = []
    result.reserveCapacity(16)
    result.append(int64: Int64(bitPattern: h1))
    result.append(int64: Int64(bitPattern: h2))
    return result
}
