internal import Bytes
internal import Model
internal import Ports
internal import Records
public import RemoteLogMetadata

/// The metadata of a remote segment that was found by listing the bucket, and the result of verifying its end offset.
///
/// The metadata comes from the segment's manifest object, which has no checksum. The end offset is therefore compared
/// with the start offset of the next segment, or with the last batch of this segment.
public struct DescribedSegment: Sendable {
    public let metadata: RemoteSegmentMetadata
    /// The damage that was found while checking the segment's end offset, or nil if none was found. Damage does not
    /// prevent the segment from being added to the remote log metadata.
    public let damage: RemoteStorageError?
}

/// The methods that verify the end offset in a remote segment's manifest. The verification is needed because the
/// manifest has no checksum (docs/design/tiered-storage.md).
extension RemoteStorageManager {
    /// A batch whose header has been read. The CRC of the batch has not been verified.
    struct FoundBatch: Sendable {
        let header: RecordBatchHeader
        let position: Int
        let manifest: SegmentManifest
    }

    /// The number of bytes that each request downloads while `findBatch` searches a remote segment for a batch. The
    /// number starts at `first`, and doubles with each request up to `largest`.
    private static let headerSearchBytes = (first: 8 << 10, largest: 8 << 20)

    /// Derives a segment's metadata from its manifest, in the same way as `readMetadata`, and verifies the end offset.
    ///
    /// The end offset counts as verified if the bucket has another segment that starts at the next offset. Otherwise
    /// this method reads the header of the segment's last batch. If that batch and the manifest have different end
    /// offsets, the result uses the batch's offset and reports the manifest as damaged.
    public func describe(
        _ segment: ListedSegment, completion: @escaping Completion<DescribedSegment>
    ) {
        readMetadata(of: segment) { [self] result in
            guard case .success(let stated) = result,
                !segment.partitionStartOffsets.contains(stated.offsets.upperBound)
            else { return completion(result.map { DescribedSegment(metadata: $0, damage: nil) }) }
            findBatch(at: Offset(.max), of: RemoteSegment(name: segment.name)) { [self] result in
                switch result.map(\.header.lastOffset) {
                case .success(let last):
                    completion(.success(describe(stated, named: segment.name, endingAt: last)))
                // The segment cannot be decrypted, so its last batch cannot be read. Accept the end offset from the
                // segment's manifest without verifying it. Any later read of the segment will report the encryption
                // error.
                case .failure(.encryption):
                    completion(.success(DescribedSegment(metadata: stated, damage: nil)))
                case .failure(let error) where error.isDamage:
                    completion(.success(DescribedSegment(metadata: stated, damage: error)))
                case .failure(let error): completion(.failure(error))
                }
            }
        }
    }

    private func describe(
        _ stated: RemoteSegmentMetadata, named name: RemoteSegmentName, endingAt last: Offset
    ) -> DescribedSegment {
        guard last != stated.endOffset else {
            return DescribedSegment(metadata: stated, damage: nil)
        }
        let reason =
            "it has the end offset \(stated.endOffset.rawValue), but the last batch of the segment ends at offset "
            + "\(last.rawValue)"
        let damage = RemoteStorageError.corrupt(key: keys.key(.manifest, of: name), reason: reason)
        guard last >= stated.startOffset, last < Self.offsetMax,
            let corrected = RemoteSegmentMetadata(
                id: stated.id, offsets: stated.startOffset..<last.next,
                maxTimestamp: stated.maxTimestamp, size: stated.size,
                leaderEpochs: stated.leaderEpochs, hasTransactionIndex: stated.hasTransactionIndex)
        else { return DescribedSegment(metadata: stated, damage: damage) }
        return DescribedSegment(metadata: corrected, damage: damage)
    }

    /// Finds the first batch that ends at or above `offset`, or the last batch if the segment ends earlier. The search
    /// starts at the last entry of the offset index that lies below `offset`.
    func findBatch(
        at offset: Offset, of segment: RemoteSegment, completion: @escaping Completion<FoundBatch>
    ) {
        readManifest(of: segment) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let manifest):
                readIndex(.offset, of: manifest) { [self] result in
                    switch result {
                    case .failure(let error): completion(.failure(error))
                    case .success(let index):
                        // An entry has eight bytes: the relative offset and the position of its batch.
                        let relative = offset - segment.name.startOffset
                        let entry = (0..<index.count / 8).last {
                            Int64(index.integer(at: 8 * $0, as: Int32.self)) < relative
                        }
                        let indexed =
                            entry.map { Int(index.integer(at: 8 * $0 + 4, as: Int32.self)) } ?? 0
                        findBatch(
                            at: offset, in: manifest,
                            from: (0..<manifest.segmentSize).contains(indexed) ? indexed : 0,
                            count: Self.headerSearchBytes.first, completion: completion)
                    }
                }
            }
        }
    }

    /// Searches for the batch at `offset` by reading one batch header after the other, from the byte position `start`
    /// on. The first request to the object store reads `count` bytes, and each further request reads twice as many
    /// bytes, up to 8 MiB.
    private func findBatch(
        at offset: Offset, in manifest: SegmentManifest, from start: Int, count: Int,
        completion: @escaping Completion<FoundBatch>
    ) {
        readRange(start..<start + count, of: manifest) { [self] result in
            let bytes: SharedBytes
            switch result {
            case .failure(let error): return completion(.failure(error))
            case .success(let pieces): bytes = SharedBytes(joining: pieces)
            }
            var index = 0
            do throws(RecordBatchError) {
                repeat {
                    let header = try RecordBatchHeader(bytes, at: index)
                    let available = manifest.segmentSize - start - index
                    guard header.sizeInBytes <= available else {
                        throw .truncated(needed: header.sizeInBytes, available: available)
                    }
                    if header.sizeInBytes == available || header.lastOffset >= offset {
                        return completion(
                            .success(
                                FoundBatch(
                                    header: header, position: start + index, manifest: manifest)))
                    }
                    index += header.sizeInBytes
                } while index + RecordBatchHeader.size <= bytes.count
            } catch {
                let reason = "the batch at position \(start + index) is invalid: \(error)"
                return completion(.failure(.corrupt(key: manifest.logKey, reason: reason)))
            }
            findBatch(
                at: offset, in: manifest, from: start + index,
                count: min(2 * count, Self.headerSearchBytes.largest), completion: completion)
        }
    }
}
