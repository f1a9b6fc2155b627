internal import Bytes
internal import LogDirectories
public import LogStorage
public import Model
internal import Ports
internal import Records
public import RemoteLogMetadata

/// The methods that download a segment and compare it with its metadata (docs/design/tiered-storage.md). Each method
/// fails with an error whose `isDamage` is true if an object is missing or corrupt.
extension RemoteStorageManager {
    private typealias Indexes = [RemoteIndexKind: SharedBytes]

    /// The preferred number of bytes of records that one request reads.
    private static let scanBytes = 8 << 20

    /// The progress of the comparison of a segment with a replica's local batches.
    private struct Comparison: Sendable {
        /// The replica's local batches, which are compared with the remote segment. The value is nil if no comparison
        /// was requested, or if the comparison has ended with a difference or an error.
        var localCopy: LocalCopy?
        var firstDifference: Offset?
        var failure: LogError?

        mutating func add(_ batch: RecordBatchHeader) {
            do throws(LogError) {
                guard let offset = try localCopy?.findDifference(from: batch) else { return }
                firstDifference = offset
            } catch {
                failure = error
            }
            localCopy = nil
        }
    }

    /// Verifies the manifest, the indexes and every batch of a remote segment, and compares the batches with
    /// `localCopy` (docs/design/tiered-storage.md).
    ///
    /// - Parameter completion: Receives an error if the remote segment is corrupt or cannot be read. Otherwise it
    ///   receives the first offset at which the segment's records differ from `localCopy`, or nil if no records differ.
    public func verify(
        _ segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        against localCopy: LocalCopy? = nil, completion: @escaping Completion<Offset?>
    ) {
        readVerified(RemoteIndexKind.allCases, of: segment, at: objects, orFail: completion) {
            [self] manifest, indexes in
            if let end = manifest.document.summary?.endOffset, end != segment.endOffset {
                let reason =
                    "it has the end offset \(end.rawValue) instead of \(segment.endOffset.rawValue)"
                let key = keys.key(.manifest, of: objects.name)
                return completion(.failure(.corrupt(key: key, reason: reason)))
            }
            let scanner = RemoteSegmentScanner(segment, offsetIndex: indexes[.offset] ?? .empty)
            scan(manifest, with: scanner, Comparison(localCopy: localCopy), completion: completion)
        }
    }

    /// Verifies a remote segment's transaction index, producer snapshot and leader epochs, without downloading any
    /// records. A replica needs these three files to start a local log at the offset where the remote segment ends.
    public func verifyEndState(
        of segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        completion: @escaping Completion<Void>
    ) {
        let kinds: [RemoteIndexKind] = [.transaction, .producerSnapshot, .leaderEpoch]
        readVerified(kinds, of: segment, at: objects, orFail: completion) { _, _ in
            completion(.success(()))
        }
    }

    private func readVerified<Value>(
        _ kinds: [RemoteIndexKind], of segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        orFail fail: @escaping Completion<Value>,
        then next: @escaping @Sendable (SegmentManifest, Indexes) -> Void
    ) {
        readManifest(of: objects) { [self] result in
            switch result {
            case .failure(let error): fail(.failure(error))
            case .success(let manifest) where manifest.segmentSize != Int(segment.size):
                let reason =
                    "it states \(manifest.segmentSize) bytes, but the metadata has \(segment.size)"
                fail(.failure(.corrupt(key: keys.key(.manifest, of: objects.name), reason: reason)))
            case .success(let manifest):
                readIndexes(kinds[...], of: manifest, after: [:], orFail: fail) { indexes in
                    guard let problem = Self.findProblem(in: indexes, of: segment) else {
                        return next(manifest, indexes)
                    }
                    fail(.failure(.corrupt(key: manifest.indexesKey, reason: problem)))
                }
            }
        }
    }

    private func readIndexes<Value>(
        _ kinds: ArraySlice<RemoteIndexKind>, of manifest: SegmentManifest, after earlier: Indexes,
        orFail fail: @escaping Completion<Value>, then next: @escaping @Sendable (Indexes) -> Void
    ) {
        guard let kind = kinds.first else { return next(earlier) }
        readIndex(kind, of: manifest) { [self] result in
            switch result {
            case .failure(let error): fail(.failure(error))
            case .success(let bytes):
                var indexes = earlier
                indexes[kind] = bytes
                readIndexes(
                    kinds.dropFirst(), of: manifest, after: indexes, orFail: fail, then: next)
            }
        }
    }

    /// Decodes the transaction index, the producer snapshot and the leader epochs as a broker does. Returns a
    /// description of the first problem, or nil.
    private static func findProblem(in indexes: Indexes, of segment: RemoteSegmentMetadata)
        -> String?
    {
        do throws(DecodeError) {
            _ = try segment.abortedTransactions(in: indexes[.transaction] ?? .empty)
        } catch {
            return "the transaction index has \(error)"
        }
        do throws(LogError) {
            let state = try LogContinuation(
                at: segment.offsets.upperBound, leaderEpochs: indexes[.leaderEpoch] ?? .empty,
                producerSnapshot: indexes[.producerSnapshot] ?? .empty, producerExpiration: .zero,
                now: Timestamp(0))
            return state.lastEpoch == segment.lastEpoch
                ? nil : "the leader epochs contradict the metadata"
        } catch {
            return "\(error)"
        }
    }

    private func scan(
        _ manifest: SegmentManifest, with scanner: RemoteSegmentScanner,
        _ comparison: Comparison, completion: @escaping Completion<Offset?>
    ) {
        if let failure = comparison.failure {
            let cause = ObjectStorageError(
                .unreadableContent, "The local log cannot be read: \(failure)")
            return completion(.failure(.store(cause)))
        }
        // Scan the remote segment to its end, even if a batch already differs from the local log. A later batch can
        // show that the remote segment is corrupt.
        guard !scanner.isFinished else { return completion(.success(comparison.firstDifference)) }
        // A compressed or encrypted segment is stored in chunks. Request whole chunks, so that no chunk is downloaded
        // twice.
        let unit = manifest.isTransformed ? manifest.chunkSize : 1
        let range = scanner.position..<scanner.position + max(Self.scanBytes / unit, 1) * unit
        readRange(range, of: manifest) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let pieces):
                var (next, comparison) = (scanner, comparison)
                do throws(RemoteSegmentScanner.Damage) {
                    for piece in pieces { try next.scan(piece) { comparison.add($0) } }
                } catch {
                    return completion(
                        .failure(.corrupt(key: manifest.logKey, reason: error.description)))
                }
                scan(manifest, with: next, comparison, completion: completion)
            }
        }
    }
}
