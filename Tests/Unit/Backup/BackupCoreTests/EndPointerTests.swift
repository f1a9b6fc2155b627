import Bytes
import Model
import Ports
import SimulatedIO
import Testing

@testable import BackupCore
@testable import BackupRuntime

/// The detection of removed objects at the end of a chain. Each test starts with two chains of three restore points.
final class EndPointerTests {
    private let time = VirtualTime(seed: 1)
    private let store: SimulatedObjectStore
    private let location: BackupLocation
    /// The manifests of all restore points, oldest first.
    private var points: [ObjectManifest] = []

    init() throws {
        store = SimulatedObjectStore(time: time, seed: 1)
        store.pageSize = 2
        let process = SimulatedProcess(host: "backup", time: time)
        location = BackupLocation(
            store.client(for: process), codec: ObjectCodec(key: nil),
            loop: SimulatedLoop(process, number: 0))
        for chain in Int64(1)...2 {
            var session = BackupSession(
                chain: chain, chainID: UUID(high: 1, low: UInt64(chain)), clusterID: "c")
            for _ in 0..<3 {
                session.pendingPoint = (Timestamp(Int64(points.count + 1) * 1_000), .seconds(1))
                let manifest = session.takeObject().manifest
                store[manifest.name.description] = SharedBytes(
                    joining: try location.codec.encode(manifest, chunks: [], salt: manifest.chainID)
                )
                try advanceEndPointer(to: manifest.name)
                points.append(manifest)
            }
        }
    }

    private func wait<Value>(
        _ operation:
            @escaping (BackupLocation, @escaping BackupLocation.Completion<Value>) -> Void
    ) throws(BackupError) -> Value {
        var result: Result<Value, BackupError> = .failure(BackupError("an operation has not ended"))
        var hasEnded = false
        let start = { [location] in operation(location) { (result, hasEnded) = ($0, true) } }
        LoopBound(start, on: location.loop).post { $0() }
        _ = time.advance(atMost: .seconds(600)) { hasEnded }
        return try result.get()
    }

    /// Returns the error that has prevented the deletion of an older end pointer, or nil.
    @discardableResult
    private func advanceEndPointer(to name: ObjectName) throws -> BackupError? {
        try wait { $0.advanceEndPointer(to: name, shouldRetry: { _ in true }, then: $1) }
    }

    private func findPoint(at time: Timestamp? = nil) throws(BackupError) -> LocatedPoint {
        try wait { $0.findPoint(at: time, then: $1) }
    }

    /// Returns the numbers of the chains in which a verification finds damage.
    private func damagedChains() throws -> [Int64] {
        let chains: [ChainListing] = try wait { $0.listChains(then: $1) }
        return try chains.filter { chain in
            let report: ChainReport = try wait {
                $0.verify(chain, before: chain.lastSequence + 1, onProgress: { _ in }, then: $1)
            }
            return !report.damages.isEmpty
        }.map(\.number)
    }

    private var endPointers: [ObjectName] { store.keys.compactMap(ObjectName.init(endPointerKey:)) }

    @Test(arguments: 1...6)
    func `the removal of the last objects stops a restore of the newest point`(count: Int) throws {
        for removed in points.suffix(count) { store[removed.name.description] = nil }
        let error = #expect(throws: BackupError.self) { try self.findPoint() }
        #expect(error?.kind == .damagedObject)
        #expect(try damagedChains() == (count > 3 ? [1, 2] : [2]))
        guard let remaining = points.dropLast(count).last else { return }
        #expect(try findPoint(at: remaining.newestPointTime).point.manifest.name == remaining.name)
    }

    @Test func `a verification finds the removal of the last object of an older chain`() throws {
        store[points[2].name.description] = nil
        #expect(try damagedChains() == [1])
        #expect(try findPoint().point.manifest.name == points[5].name)
    }

    @Test(arguments: [false, true])
    func `a point without its end pointer is restored, with a warning if the chain has no pointer`(
        hasOlderPointer: Bool
    ) throws {
        store[points[5].name.endPointerKey] = nil
        if hasOlderPointer { store[points[4].name.endPointerKey] = .empty }
        let found = try findPoint()
        #expect(found.point.manifest.name == points[5].name)
        let warnings = RestoreVerdict(found).warnings.filter { $0.hasPrefix("Chain 2 has no") }
        #expect(warnings.isEmpty == hasOlderPointer)
    }

    @Test func `a late write of an older end pointer does not delete the newest end pointer`()
        throws
    {
        try advanceEndPointer(to: points[3].name)
        #expect(endPointers == [points[2].name, points[3].name, points[5].name])
        // The repeated write finds that its key exists, as a write does after a lost response.
        try advanceEndPointer(to: points[5].name)
        #expect(endPointers == [points[2].name, points[5].name])
    }

    @Test func `a failed deletion of an older end pointer does not fail the restore point`() throws
    {
        let next = ObjectName(chain: 2, sequence: 3)
        store.onChange = { [unowned store] _, _ in store.outage = .accessDenied }
        #expect(try advanceEndPointer(to: next) != nil)
        #expect(endPointers == [points[2].name, points[5].name, next])
    }

    @Test(arguments: 1...4)
    func `an interrupted deletion of an expired chain leaves no damage`(deletions: Int) throws {
        let chains: [ChainListing] = try wait { $0.listChains(then: $1) }
        let remainingCount = store.keys.count - deletions
        store.onChange = { [unowned store] _, _ in
            if store.keys.count == remainingCount { store.outage = .accessDenied }
        }
        let result: Result<Void, BackupError> = try wait { location, then in
            location.delete(chains[0]) { then(.success($0)) }
        }
        store.outage = nil
        if deletions < 4 { #expect(throws: BackupError.self) { try result.get() } }
        #expect(store.keys.count == remainingCount)
        #expect(try damagedChains() == [])
    }
}
