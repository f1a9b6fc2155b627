import Model
import TestSupport
import Testing

@testable import StorageTools

@Suite("The search for newer metadata on the brokers")
struct BrokerMetadataPositionsTests {
    private static let copy = position(100, epoch: 4)

    private static func position(_ offset: Int64, epoch: Int32) -> OffsetAndEpoch {
        OffsetAndEpoch(offset: Offset(offset), epoch: LeaderEpoch(epoch))
    }

    @Test func `a broker has newer metadata if its offset or its epoch exceeds the copy`() {
        var positions = BrokerMetadataPositions()
        positions.record(Self.position(99, epoch: 4), of: 1)
        positions.record(Self.copy, of: 2)
        // The copy ends with uncommitted records that a later leader has replaced.
        positions.record(Self.position(98, epoch: 5), of: 3)
        positions.record(Self.position(101, epoch: 4), of: 4)
        #expect(positions.newer(than: Self.copy).map(\.broker.rawValue) == [4, 3])
    }

    @Test func `a broker is unchecked only if none of its listeners returned a position`() {
        var positions = BrokerMetadataPositions()
        positions.record(Self.copy, of: 1)
        positions.recordFailure(of: 1, cause: "refused")
        positions.recordFailure(of: 2, cause: "refused")
        #expect(positions.unchecked.map(\.broker.rawValue) == [2])
        #expect(
            positions.comparison(with: Self.copy) == [
                "1 (not newer: epoch 4, offset 100)", "2 (not checked)",
            ])
    }
}
