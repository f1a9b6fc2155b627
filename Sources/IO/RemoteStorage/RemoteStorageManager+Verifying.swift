internal import Bytes
internal import LogStorage
internal import Model
internal import Ports
public import RemoteLogMetadata

/// The methods that download a segment and compare it with its metadata (decision 0464). Each method fails with an
/// error whose `isDamage` is true if an object is missing or corrupt.
extension RemoteStorageManager {
    private typealias Indexes = [RemoteIndexKind: SharedBytes]

    /// The preferred number of bytes of records that one request reads.
    private static let scanBytes = 8 << 20

    /// Verifies the manifest, the indexes and every batch of a segment.
    ///
    /// - Parameter progressed: Called on a thread of the store after each download of records.
    public func verify(
        _ segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        progressed: @escaping @Sendable () -> Void = {}, completion: @escaping Completion<Void>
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
            scan(manifest, with: scanner, progressed: progressed, completion: completion)
        }
    }

    /// Verifies the indexes that a log needs to continue after a segment. This method downloads no records.
    public func verifyEndState(
        of segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        completion: @escaping Completion<Void>
    ) {
        let kinds: [RemoteIndexKind] = [.transaction, .producerSnapshot, .leaderEpoch]
        readVerified(kinds, of: segment, at: objects, orFail: completion) { _, _ in
            completion(.success(()))
        }
    }

    private func readVerified(
        _ kinds: [RemoteIndexKind], of segment: RemoteSegmentMetadata, at objects: RemoteSegment,
        orFail fail: @escaping Completion<Void>,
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

    private func readIndexes(
        _ kinds: ArraySlice<RemoteIndexKind>, of manifest: SegmentManifest, after earlier: Indexes,
        orFail fail: @escaping Completion<Void>, then next: @escaping @Sendable (Indexes) -> Void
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
        progressed: @escaping @Sendable () -> Void, completion: @escaping Completion<Void>
    ) {
        guard !scanner.isFinished else { return completion(.success(())) }
        // Each request reads whole chunks, so that no chunk is downloaded twice.
        let unit = manifest.isTransformed ? manifest.chunkSize : 1
        let range = scanner.position..<scanner.position + max(Self.scanBytes / unit, 1) * unit
        readRange(range, of: manifest) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let pieces):
                var next = scanner
                do throws(RemoteSegmentScanner.Damage) {
                    for piece in pieces { try next.scan(piece) }
                } catch {
                    return completion(
                        .failure(.corrupt(key: manifest.logKey, reason: error.description)))
                }
                progressed()
                scan(manifest, with: next, progressed: progressed, completion: completion)
            }
        }
    }
}
