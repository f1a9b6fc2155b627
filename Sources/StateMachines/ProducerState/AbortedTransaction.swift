public import Bytes
public import Model

/// An entry of the `.txnindex` file: a transaction whose records `read_committed` consumers must skip (KIP-98; Kafka's
/// `AbortedTxn`).
public struct AbortedTransaction: Hashable, Sendable {
    /// The encoded size of an entry in bytes.
    public static let size = 34
    private static let version: Int16 = 0

    public let producerID: ProducerID
    /// Offset of the transaction's first record on the partition.
    public let firstOffset: Offset
    /// The offset of the abort marker.
    public let lastOffset: Offset
    /// The last stable offset at the time of the abort. A fetch that ends below it need not search later entries.
    public let lastStableOffset: Offset

    public init(
        producerID: ProducerID, firstOffset: Offset, lastOffset: Offset, lastStableOffset: Offset
    ) {
        self.producerID = producerID
        self.firstOffset = firstOffset
        self.lastOffset = lastOffset
        self.lastStableOffset = lastStableOffset
    }

    /// Decodes one version 0 entry of a `.txnindex` file.
    public init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.int16()
        guard version == Self.version else { throw .unsupportedVersion(Int(version)) }
        producerID = ProducerID(try reader.int64())
        firstOffset = Offset(try reader.int64())
        lastOffset = Offset(try reader.int64())
        lastStableOffset = Offset(try reader.int64())
        guard firstOffset >= .zero, lastOffset >= firstOffset else {
            throw .invalidValue("FirstOffset")
        }
    }

    /// Encodes the transaction as one entry of a `.txnindex` file.
    public func encode(to writer: inout ByteWriter) {
        writer.int16(Self.version)
        writer.int64(producerID.rawValue)
        writer.int64(firstOffset.rawValue)
        writer.int64(lastOffset.rawValue)
        writer.int64(lastStableOffset.rawValue)
    }
}
