internal import Bytes
internal import InternalRecords
internal import LogStorage
package import Metadata
package import Model
package import Ports
package import Raft
internal import Records
internal import ServerCore
internal import Telemetry
internal import Wire

/// The interface through which a node's metadata code uses the Raft quorum, like Kafka's `RaftClient`. The client
/// encodes the controller's records for the `RaftDriver`, and decodes committed batches for `listener`.
///
/// The client is confined to the metadata event loop. The `RaftDriver` runs on the quorum event loop, and no method of
/// the client waits for it. The client can return a quorum state that `listener` has not been notified of yet.
package final class RaftClient {
    package let driver: LoopBound<RaftDriver>
    package weak var listener: (any QuorumListener)?
    /// Called with a message when the metadata directory has failed and the node must stop.
    package var failed: ((String) -> Void)?
    package private(set) var bytesSinceSnapshot: Int64 = 0

    let loop: any EventLoop
    let appendQueue: AppendQueue
    let log: Log
    private let status: SharedQuorumStatus
    private let checkpointedEnd: Offset
    /// True after committed metadata could not be read. The listener then receives no further records.
    private var hasFailed = false

    /// Creates the client and attaches it to `driver`. Call this initializer before the node's event loops start.
    package init(_ driver: RaftDriver) {
        self.driver = LoopBound(driver, on: driver.loop)
        (loop, log) = (driver.node.world.metadataLoop, driver.node.log)
        (appendQueue, status) = (driver.appendQueue, driver.status)
        checkpointedEnd = driver.store.checkpointedEnd
        driver.client = WeakLoopBound(self, on: loop)
    }

    /// A copy of the Raft state machine. The `RaftDriver` updates the copy after each Raft event.
    package var raft: Raft { status.raft }

    /// True if this node has been without a quorum leader for at least `QuorumOutage.reportDelay`.
    package var hasLastingOutage: Bool { status.hasLastingOutage }

    /// The offset below which the local log is both committed and synced. If the log later ends below this offset, the
    /// log has lost records.
    package var committedDurableEnd: Offset {
        let raft = raft
        return max(checkpointedEnd, min(raft.highWatermark ?? .zero, raft.log.durableEnd))
    }

    /// Wraps `completion` in a closure that any thread can call. The closure runs `completion` on the metadata loop.
    func onMetadataLoop<Value: Sendable>(_ completion: @escaping (Value) -> Void)
        -> @Sendable (Value) -> Void
    {
        let bound = LoopBound(completion, on: loop)
        return { value in bound.post { $0(value) } }
    }

    // MARK: Reading

    func committed(_ batches: [RecordBatchView], bytes: Int) {
        var decoded: [CommittedBatch] = []
        do throws(MetadataBatchError) {
            for batch in batches { decoded.append(try MetadataBatchCodec.decode(batch)) }
        } catch {
            return fail("committed records cannot be read: \(error)")
        }
        guard decoded.allSatisfy({ canReplay($0.records) }) else { return }
        bytesSinceSnapshot += Int64(bytes)
        listener?.committed(decoded)
        driver.post { $0.batchesReplayed(bytes: bytes) }
    }

    func snapshotLoaded(_ snapshot: MetadataSnapshot) {
        guard canReplay(snapshot.records) else { return }
        bytesSinceSnapshot = 0
        listener?.snapshotLoaded(snapshot.records, endingAt: snapshot.position)
    }

    private func canReplay(_ records: [MetadataRecord]) -> Bool {
        if let feature = MetadataVersionCheck.unsupportedFeature(of: records) {
            fail("the metadata was written by a newer version: \(feature)")
        }
        return !hasFailed
    }

    private func fail(_ cause: String) {
        (hasFailed, listener) = (true, nil)
        driver.post { $0.fail(cause) }
    }

    // MARK: Appending

    /// The reason why the controller's records were not appended to the metadata log.
    enum ProposeError: Error {
        case rejected(AppendQueue.Rejection)
        case unencodable(EncodeError)
    }

    /// Appends records as the leader of `term` and returns the offset of the last one. The listener receives them
    /// through `committed` once a majority has replicated them.
    ///
    /// - Parameters:
    ///   - versions: The record versions that every node of the cluster can read.
    ///   - firstOffset: The offset that the first record must get, or nil if any offset is acceptable.
    func propose(
        _ records: [MetadataRecord], versions: MetadataRecordVersions = .newest, in term: Term,
        at firstOffset: Offset? = nil
    ) throws(ProposeError) -> Offset {
        precondition(!records.isEmpty, "an append must contain records")
        // Encode the batches for the next free offset, and try to queue them at that offset. The loop repeats only if a
        // voter set change has taken the offset in the meantime. The loop cannot spin, because voter set changes are
        // infrequent: each change needs at least one Raft commit.
        while true {
            let base = firstOffset ?? appendQueue.nextOffset
            let (batches, end): ([SharedBytes], Offset)
            do throws(EncodeError) {
                batches = try MetadataBatchCodec.encode(
                    records, in: versions, from: base, term: term, timestamp: loop.wallTime)
                end = base + Int64(records.count)
            } catch {
                throw .unencodable(error)
            }
            do throws(AppendQueue.Rejection) {
                try appendQueue.add(batches, at: base..<end, in: term)
                driver.post { $0.writeQueuedBatches() }
                return end - 1
            } catch {
                guard error == .offsetTaken, firstOffset == nil else { throw .rejected(error) }
            }
        }
    }
}

extension RaftClient: SnapshotStore {
    package var newestSnapshotEnd: Offset { raft.log.latestSnapshot?.id.offset ?? .zero }

    package func writeSnapshot(of image: MetadataImage, completion: @escaping (Bool) -> Void) {
        let coveredBytes = bytesSinceSnapshot
        let done = onMetadataLoop { [weak self] (isWritten: Bool) in
            if isWritten, let self {
                bytesSinceSnapshot = max(0, bytesSinceSnapshot - coveredBytes)
            }
            completion(isWritten)
        }
        driver.post { $0.writeSnapshot(at: image.position, completion: done) { image.snapshot() } }
    }
}

extension RaftClient.ProposeError: CustomStringConvertible {
    var description: String {
        switch self {
        case .rejected(.notLeader): "this node is not the quorum leader"
        case .rejected(.offsetTaken): "the voters have changed at the same time"
        case .rejected(.full): "earlier records have not been written yet"
        case .unencodable(let error): "a record cannot be encoded: \(error)"
        }
    }
}
