package import Bytes
internal import Cryptography
package import Model

/// Record batches of one log in memory, before they are stored or after they were read.
package struct LogChunk: Sendable {
    package let log: LogID
    /// The range from the fetch offset to the end of the last batch.
    package let offsets: Range<Offset>
    package let batches: SharedBytes
}

/// The encoder and decoder of backup objects.
///
///     magic "MBAK" | version: int16 | isEncrypted: int8 | salt: 16 bytes | manifest size: int32 |
///     CRC-32C of the preceding fields | CRC-32C of the manifest | manifest | chunks
///
/// With a key, the manifest and each chunk are encrypted separately with AES-256-GCM. The encryption key of an object
/// is the HMAC of the object's random salt under the user's key. The nonce is the index of the part within the object.
/// No combination of key and nonce is therefore used twice.
package struct ObjectCodec: Sendable {
    /// The size of the fixed fields before the manifest.
    package static let prefixSize = 35
    package static let keySize = 32
    private static let magic: UInt32 = 0x4D42_414B
    /// The version of the backup format. No release has written the versions 1 to 5.
    private static let version: Int16 = 6
    private static let saltRange = 7..<23

    private let key: SharedBytes?

    /// Creates a codec that encrypts the backup objects if `key` is not nil.
    ///
    /// - Parameter key: The user's key of `keySize` bytes, or nil for a backup without encryption.
    package init(key: SharedBytes?) { self.key = key }

    // MARK: Encoding

    /// Encodes a backup object, and returns its bytes as a list of buffers. If encryption is off, the result shares the
    /// memory of the record batches in `chunks`.
    ///
    /// - Parameter salt: A random value for the encryption. The salt is stored in the object, so a backup process can
    ///   also use the salt to recognize its own uploads.
    package func encode(
        _ manifest: ObjectManifest, chunks: [LogChunk], salt: UUID
    ) throws(BackupError) -> [SharedBytes] {
        var prefix = ByteWriter(capacity: Self.prefixSize)
        prefix.uint32(Self.magic)
        prefix.int16(Self.version)
        prefix.bool(key != nil)
        prefix.encode(salt)
        var saltWriter = ByteWriter(capacity: Self.saltRange.count)
        saltWriter.encode(salt)
        let cipher = try cipher(salt: saltWriter.finish())
        var manifest = manifest
        var pieces: [SharedBytes] = []
        for (index, chunk) in chunks.enumerated() {
            let stored = try seal(chunk.batches, part: index + 1, with: cipher)
            pieces.append(stored)
            manifest.chunks.append(
                .init(
                    log: chunk.log, offsets: chunk.offsets, size: stored.count,
                    checksum: stored.checksum))
        }
        var body = ByteWriter(capacity: 1024)
        body.encode(manifest)
        let storedManifest = try seal(body.finish(), part: 0, with: cipher)
        prefix.int32(Int32(storedManifest.count))
        prefix.uint32(prefix.crc32c(0..<prefix.count))
        prefix.uint32(storedManifest.checksum)
        return [prefix.finish(), storedManifest] + pieces
    }

    // MARK: Decoding

    /// Checks the fixed fields at the start of a backup object, and returns the position at which the manifest ends.
    package func manifestEnd(of name: ObjectName, in start: SharedBytes) throws(BackupError) -> Int
    {
        guard start.count >= Self.prefixSize, start.integer(at: 0) == Self.magic else {
            throw .corrupt(name, "it does not start like a backup object")
        }
        let size = Int(start.integer(at: 23, as: Int32.self))
        guard start.crc32c(0..<27) == start.integer(at: 27), size >= 0 else {
            throw .corrupt(name, "the checksum of its header does not match")
        }
        let version: Int16 = start.integer(at: 4)
        guard version == Self.version else {
            throw BackupError(
                "The object \(name) has backup format \(version), and this release reads only "
                    + "format \(Self.version). Use the version of Martlet that wrote the backup.",
                kind: .unknownFormat)
        }
        guard (start[6] != 0) == (key != nil) else {
            throw BackupError(
                key == nil
                    ? "The backup is encrypted, so no point can be listed or restored without its key. "
                        + "Pass the key with --key-file."
                    : "The object \(name) is not encrypted. Omit --key-file, or use another location.",
                kind: .wrongKey)
        }
        return Self.prefixSize + size
    }

    /// Decodes the manifest from the start of a backup object.
    package func manifest(
        of name: ObjectName, in start: SharedBytes
    ) throws(BackupError) -> ObjectManifest {
        let end = try manifestEnd(of: name, in: start)
        guard end <= start.count, start.crc32c(Self.prefixSize..<end) == start.integer(at: 31)
        else { throw .corrupt(name, "the checksum of its manifest does not match") }
        let cipher = try cipher(salt: start[Self.saltRange])
        guard let plain = open(start[Self.prefixSize..<end], part: 0, with: cipher) else {
            throw BackupError(
                "The key does not decrypt the object \(name), so no point can be listed or restored "
                    + "with this key. Pass the key that the backup was written with.",
                kind: .wrongKey)
        }
        var reader = ByteReader(plain)
        let manifest: ObjectManifest
        do throws(DecodeError) {
            manifest = try reader.decode()
            try reader.finish()
        } catch {
            throw .corrupt(name, "its manifest cannot be decoded (\(error))")
        }
        guard manifest.name == name else {
            throw .corrupt(name, "it is a copy of \(manifest.name)")
        }
        return manifest
    }

    /// Verifies and decrypts the chunks that have the given indexes in `manifest`.
    ///
    /// - Parameters:
    ///   - start: The first bytes of the backup object, at least `prefixSize` bytes.
    ///   - bytes: The bytes of the object from the first requested chunk to the last requested chunk.
    ///   - onDamage: Receives the index and the error of each corrupt chunk. The result omits the corrupt chunks.
    package func chunks(
        _ indexes: [Int], of manifest: ObjectManifest, start: SharedBytes, in bytes: SharedBytes,
        onDamage: (Int, BackupError) -> Void
    ) throws(BackupError) -> [LogChunk] {
        let cipher = try cipher(salt: start[Self.saltRange])
        var chunks: [LogChunk] = []
        var (next, position) = (indexes.first ?? 0, 0)
        for index in indexes {
            position += manifest.chunks[next..<index].reduce(0) { $0 + $1.size }
            next = index
            let chunk = manifest.chunks[index]
            let range = position..<position + chunk.size
            guard range.upperBound <= bytes.count else {
                onDamage(index, .corrupt(manifest.name, "it is shorter than its manifest states"))
                continue
            }
            guard bytes.crc32c(range) == chunk.checksum,
                let batches = open(bytes[range], part: index + 1, with: cipher)
            else {
                let cause = "the checksum of chunk \(index) does not match"
                onDamage(index, .corrupt(manifest.name, cause))
                continue
            }
            chunks.append(LogChunk(log: chunk.log, offsets: chunk.offsets, batches: batches))
        }
        return chunks
    }

    // MARK: Encryption

    private func cipher(salt: SharedBytes) throws(BackupError) -> AES256GCM? {
        guard let key else { return nil }
        let derived: SharedBytes
        do { derived = try SHA256.hmac(salt, key: key) } catch { throw BackupError("\(error).") }
        guard let cipher = AES256GCM(key: derived) else {
            preconditionFailure("HMAC-SHA-256 returns a key of the size that AES-256 needs")
        }
        return cipher
    }

    /// Returns the nonce of a part (the manifest or a chunk). The nonce is also the associated data, so parts cannot be
    /// swapped.
    private func nonce(part: Int) -> SharedBytes {
        var writer = ByteWriter(capacity: AES256GCM.nonceSize)
        writer.int32(0)
        writer.int64(Int64(part))
        return writer.finish()
    }

    private func seal(
        _ bytes: SharedBytes, part: Int, with cipher: AES256GCM?
    ) throws(BackupError) -> SharedBytes {
        guard let cipher else { return bytes }
        let nonce = nonce(part: part)
        do { return try cipher.seal(bytes, nonce: nonce, associatedData: nonce) } catch {
            throw BackupError("\(error).")
        }
    }

    private func open(_ bytes: SharedBytes, part: Int, with cipher: AES256GCM?) -> SharedBytes? {
        guard let cipher else { return bytes }
        return cipher.open(bytes, associatedData: nonce(part: part))
    }
}

extension SharedBytes {
    fileprivate var checksum: UInt32 { crc32c(0..<count) }
}
