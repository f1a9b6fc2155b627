public import Model

/// A batch for the schemas topic, with the producer fields that fence other writers.
public struct FencedBatch: Hashable, Sendable {
    public let producerID: ProducerID
    public let producerEpoch: Int16
    public let baseSequence: Int32
    public let records: [EncodedRecord]
}

/// The state machine that allows only one schema registry instance to append to the schemas topic
/// (docs/design/schema-registry.md).
///
/// All instances write as the same idempotent producer. An instance becomes the writer in two steps:
///
/// 1. The instance appends a record with the next producer epoch. This record is called a *claim*. From then on, the
/// broker rejects the batches of all earlier epochs (KIP-360).
/// 2. The instance reads the topic. If its own claim is the last claim in the topic, the instance is the writer. It has
/// now seen all records of the other instances, and they cannot append more records without a new claim.
///
/// The instances also elect a writer, but only to avoid fencing each other repeatedly. The two steps are safe even if
/// several instances believe that they have won the election.
///
/// When a producer ID runs out of epochs, an instance makes a final claim with the highest epoch, which fences that
/// producer ID. The instances then move to the next producer ID.
///
/// Each claim contains a *token*, a number that encodes both the producer ID and the epoch. A new claim uses the token
/// of the last claim in the topic, plus 1. That token can be too low, for example if another client has forged the last
/// claim, or if compaction has removed a claim with a higher token. In that case, the broker rejects the new claim, and
/// the instance tries higher tokens until the broker accepts a claim.
public struct WriterFence: Sendable {
    /// The first producer ID that writers use. Controllers allocate IDs from 0 upwards and never reach this ID.
    private static let firstProducerID: Int64 = 0x7352 << 48

    /// This instance's last claim, or nil if it has none or may have lost it.
    private var claim: WriterClaim?
    private var nextSequence: Int32 = 0
    /// The newest claim in the schemas topic at the time when this instance made its latest claim.
    private var lastSeen: WriterClaim?
    private var nextToken: Int64 = 0

    public init() {}

    /// Returns true if this instance holds the latest claim in `store`, and may therefore append records.
    public func isHeld(in store: SchemaStore) -> Bool {
        guard let claim, claim == store.claim else { return false }
        return !Self.isLastEpoch(claim.token)
    }

    /// Returns the batch that claims the topic. The caller appends the batch, reads the topic up to the batch, and
    /// calls `claimAcknowledged` or `claimRejected`. The caller calls neither method if the outcome is unknown.
    public mutating func makeClaim(after store: SchemaStore, nonce: UInt64) -> FencedBatch {
        if let seen = store.claim, seen != lastSeen {
            (lastSeen, nextToken) = (seen, Self.token(after: seen.token))
        }
        let token = nextToken
        let claim = WriterClaim(token: token, nonce: nonce)
        (self.claim, nextSequence) = (claim, 0)
        return makeBatch([RegistryRecord.claim(claim).encoded], token: token)
    }

    /// Handles the acknowledgement of a claim. `isHeld` is still false if the broker has dropped the claim as a
    /// duplicate.
    public mutating func claimAcknowledged() { nextToken = Self.token(after: nextToken) }

    /// Handles a claim that the broker rejected because of its epoch or sequence number.
    ///
    /// The response does not contain the current epoch. Unless the log reveals that epoch, the next claim skips ahead
    /// to the highest epoch of the producer ID.
    public mutating func claimRejected() {
        nextToken = Self.isLastEpoch(nextToken) ? Self.token(after: nextToken) : nextToken | 0x7fff
    }

    /// Returns the next batch of the current claim, or nil if this instance has no claim. Call `release` if the broker
    /// does not acknowledge the batch.
    public mutating func makeBatch(_ records: [EncodedRecord]) -> FencedBatch? {
        claim.map { makeBatch(records, token: $0.token) }
    }

    /// Releases the claim after a failed append. The next successful claim also fences the failed batch.
    public mutating func release() { claim = nil }

    private mutating func makeBatch(_ records: [EncodedRecord], token: Int64) -> FencedBatch {
        defer { nextSequence = (nextSequence &+ Int32(records.count)) & .max }
        return FencedBatch(
            producerID: ProducerID(Self.firstProducerID + token >> 15),
            producerEpoch: Int16(token & 0x7fff), baseSequence: nextSequence, records: records)
    }

    private static func token(after token: Int64) -> Int64 { (token + 1) % WriterClaim.tokenLimit }

    private static func isLastEpoch(_ token: Int64) -> Bool { token & 0x7fff == 0x7fff }
}
