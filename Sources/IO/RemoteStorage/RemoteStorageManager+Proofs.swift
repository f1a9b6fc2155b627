internal import Bytes
public import Ports
internal import Synchronization

/// The methods that verify that the store has received the bytes of an upload (docs/design/tiered-storage.md).
extension RemoteStorageManager {
    /// The size and the CRC-32C of the bytes of an object.
    private struct Digest: Equatable, Sendable {
        var size: Int64 = 0
        var checksum: UInt32 = 0

        mutating func add(_ bytes: SharedBytes) {
            size += Int64(bytes.count)
            checksum = bytes.crc32c(0..<bytes.count, from: checksum)
        }
    }

    /// A wrapper that computes the digest of an upload's content.
    private final class DigestedContent: ObjectContent {
        let digest = Mutex(Digest())
        private let content: any ObjectContent

        init(_ content: any ObjectContent) { self.content = content }

        func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
            guard let piece = try content.nextPiece() else { return nil }
            digest.withLock { $0.add(piece) }
            return piece
        }
    }

    /// The maximum number of bytes that one request downloads when an uploaded object is read back for verification.
    private static let readBackBytes: Int64 = 8 << 20

    /// Uploads `content` under `key`, and verifies the upload. The caller must not use `key` for any other object.
    ///
    /// If the object store does not verify uploads itself, this method reads the object back, and fails with `corrupt`
    /// if the bytes differ.
    public func writeVerified(
        _ content: any ObjectContent, to key: String, completion: @escaping Completion<Void>
    ) {
        let digested = DigestedContent(content)
        store.write(key, content: digested, mode: .overwrite) { [self] result in
            if case .failure(let error) = result { return completion(.failure(.store(error))) }
            guard !storeVerifiesUploads() else { return completion(.success(())) }
            readBack(key, after: Digest(), expecting: digested.digest.withLock { $0 }, completion)
        }
    }

    private func readBack(
        _ key: String, after earlier: Digest, expecting expected: Digest,
        _ completion: @escaping Completion<Void>
    ) {
        let range = earlier.size..<min(earlier.size + Self.readBackBytes, expected.size)
        guard !range.isEmpty else {
            let reason = "the store returns other bytes than were uploaded"
            return completion(
                earlier == expected ? .success(()) : .failure(.corrupt(key: key, reason: reason)))
        }
        let next: Completion<SharedBytes> = { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let bytes):
                var digest = earlier
                digest.add(bytes)
                readBack(key, after: digest, expecting: expected, completion)
            }
        }
        readExactly(range, of: key, completion: next) { $0 }
    }
}
