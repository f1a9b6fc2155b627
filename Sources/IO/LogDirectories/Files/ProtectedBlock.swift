package import Bytes

/// The encoding of a small value that is overwritten in place and survives both a torn write and a damaged sector.
///
/// The block has two copies in adjacent sectors, and one write overwrites both. Each copy has a CRC-32C, a sequence
/// number and the payload, which is padded with zeros. A reader uses the valid copy with the higher sequence number.
package enum ProtectedBlock {
    private static let sectorBytes = 512
    private static let headerBytes = 12

    /// The size of an encoded block in bytes.
    package static let size = 2 * sectorBytes
    /// The maximum size of a payload in bytes.
    package static let payloadBytesMax = sectorBytes - headerBytes

    /// Encodes a block that holds two copies of `payload`. `sequence` must be higher than the sequence number of the
    /// block that the new block overwrites.
    package static func encode(_ payload: SharedBytes, sequence: UInt64) -> SharedBytes {
        precondition(payload.count <= payloadBytesMax, "the payload must fit into one sector")
        var writer = ByteWriter(capacity: sectorBytes)
        writer.uint32(0)
        writer.uint64(sequence)
        writer.bytes(payload)
        writer.zeros(payloadBytesMax - payload.count)
        let copy = writer.finish()
        copy.overwrite(copy.crc32c(4..<sectorBytes), at: 0)
        return SharedBytes(joining: [copy, copy])
    }

    /// Decodes a block that holds two copies of a payload. Returns the payload of the newest valid copy, including its
    /// padding, or nil if neither copy is valid. `isIntact` is false if the other copy is invalid or older. The caller
    /// should then write the block again.
    package static func decode(
        _ bytes: SharedBytes
    ) -> (payload: SharedBytes, sequence: UInt64, isIntact: Bool)? {
        let copies = [0, sectorBytes].filter { $0 + sectorBytes <= bytes.count }
            .map { bytes[$0..<$0 + sectorBytes] }
            .filter { $0.integer(at: 0, as: UInt32.self) == $0.crc32c(4..<sectorBytes) }
        func sequence(_ copy: SharedBytes) -> UInt64 { copy.integer(at: 4) }
        guard let newest = copies.max(by: { sequence($0) < sequence($1) }) else { return nil }
        let isIntact = copies.count == 2 && copies[0] == copies[1]
        return (newest.suffix(from: headerBytes), sequence(newest), isIntact)
    }
}
