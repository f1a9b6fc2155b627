import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import KRaftServer

@Suite("Metadata snapshots")
struct MetadataSnapshotTests {
    /// An in-memory snapshot store whose writes complete when the test calls `finish`.
    private final class MemoryStore: SnapshotStore {
        var newestSnapshotEnd = Offset.zero
        var bytes: Int64 = 0
        var writing: [(image: MetadataImage, done: (Bool) -> Void)] = []

        var bytesSinceSnapshot: Int64 { bytes }

        func writeSnapshot(of image: MetadataImage, completion: @escaping (Bool) -> Void) {
            writing.append((image, completion))
        }

        func finish(_ isWritten: Bool) {
            let (image, done) = writing.removeLast()
            if isWritten { newestSnapshotEnd = image.position.lastOffset.next }
            done(isWritten)
        }
    }

    private let loop = ManualLoop()
    private let store = MemoryStore()

    private func image(at offset: Int64) -> MetadataImage {
        var image = MetadataImage()
        image.advance(
            to: MetadataPosition(lastOffset: Offset(offset), term: Term(1), timestamp: .none))
        return image
    }

    @Test
    func
        `a metadata snapshot starts when new log bytes reach the threshold, one snapshot at a time`()
    {
        let keeper = SnapshotGenerator(
            loop: loop, store: store, bytesMax: 1_000, interval: nil, image: { image(at: 9) })
        keeper.start()
        store.bytes = 999
        loop.advance(.seconds(5))
        #expect(store.writing.isEmpty)
        store.bytes = 1_000
        loop.advance(.seconds(5))
        #expect(store.writing.count == 1)
        store.finish(true)
        // No records were committed since the snapshot.
        loop.advance(.seconds(5))
        #expect(store.writing.isEmpty && store.newestSnapshotEnd == Offset(10))
    }

    @Test func `a periodic metadata snapshot is written only if there are new records`() {
        let keeper = SnapshotGenerator(
            loop: loop, store: store, bytesMax: 1_000, interval: .seconds(3_600),
            image: { image(at: 9) })
        keeper.start()
        loop.advance(.seconds(3_599))
        #expect(store.writing.isEmpty)
        loop.advance(.seconds(1))
        #expect(store.writing.count == 1)
        store.finish(true)
        loop.advance(.seconds(7_200))
        #expect(store.writing.isEmpty)
    }

    @Test
    func `no snapshot is written during a metadata transaction, and a failed snapshot is retried`()
    {
        var currentImage: MetadataImage?
        let keeper = SnapshotGenerator(
            loop: loop, store: store, bytesMax: 1_000, interval: nil, image: { currentImage })
        keeper.start()
        store.bytes = 5_000
        loop.advance(.seconds(5))
        #expect(store.writing.isEmpty)
        currentImage = image(at: 9)
        loop.advance(.seconds(1))
        store.finish(false)
        loop.advance(.seconds(59))
        #expect(store.writing.isEmpty)
        loop.advance(.seconds(2))
        #expect(store.writing.count == 1)
        keeper.stop()
    }

    @Test func `retention removes metadata snapshots by size and age but keeps the newest`() {
        let snapshots = (1...4 as ClosedRange<Int64>).map {
            SnapshotRetention.Snapshot(
                id: OffsetAndEpoch(offset: Offset($0 * 100), epoch: .zero), bytes: 10,
                timestamp: Timestamp($0 * 1_000))
        }
        let log: (Int) -> Int64 = { 100 - Int64($0) * 20 }
        func removable(_ bytesMax: Int64?, _ age: Duration?) -> Int {
            SnapshotRetention(bytesMax: bytesMax, age: age)
                .removableCount(of: snapshots, now: Timestamp(5_000), logBytes: log)
        }
        #expect(removable(nil, nil) == 0)
        #expect(removable(140, nil) == 0)
        #expect(removable(139, nil) == 1)
        #expect(removable(109, nil) == 2)
        #expect(removable(0, nil) == 3)
        #expect(removable(nil, .seconds(3)) == 1)
        #expect(removable(nil, .zero) == 3)
        #expect(
            SnapshotRetention(bytesMax: 0, age: .zero)
                .removableCount(of: [snapshots[0]], now: Timestamp(5_000), logBytes: log) == 0)
    }
}
