internal import Bytes
internal import Compression
internal import ConnectAPI
internal import SchemaFormats

/// An object that is being written. It becomes visible only when it is completed. A small object takes one request,
/// and a large one is a multipart upload.
final class ObjectUpload {
    /// The amount of input that is collected for one call of the compressor.
    private static let compressionInputSize = 1 << 16

    /// The approximate memory use of an empty object with its key, in bytes.
    private static let overhead = 1 << 10

    let key: String
    private let client: SinkBucket
    /// The compressor. It is nil without compression, and after the stream has ended.
    private var gzip: GzipStream?
    private var uncompressed: [UInt8] = []
    /// The writer of an Avro file, which compresses its own blocks.
    private var container: AvroContainerWriter?
    /// The bytes of the next part.
    private var buffer: [UInt8] = []
    private var uploadID: String?
    private var partTags: [String] = []

    /// - Parameter gzipLevel: nil for no compression.
    init(key: String, gzipLevel: Int32?, container: AvroContainerWriter?, client: SinkBucket)
        throws(ConnectError)
    {
        self.key = key
        self.container = container
        self.client = client
        do { gzip = try gzipLevel.map(GzipStream.init) } catch {
            throw ConnectError(.failed, "gzip failed: \(error).")
        }
    }

    /// The approximate memory use in bytes.
    var memorySize: Int {
        Self.overhead + buffer.count + uncompressed.capacity
            + (gzip == nil ? 0 : GzipStream.stateSize)
            + (container?.bufferedBytes ?? 0)
    }

    /// Buffers a record and its separator, without I/O.
    func append(_ bytes: [UInt8], separator: [UInt8]) throws(ConnectError) {
        guard container == nil else {
            do { buffer += try container?.append(bytes) ?? [] } catch {
                throw ConnectError(.failed, "\(error)")
            }
            return
        }
        guard gzip != nil else {
            buffer += bytes
            buffer += separator
            return
        }
        uncompressed += bytes
        uncompressed += separator
        if uncompressed.count >= Self.compressionInputSize { try compress(isLast: false) }
    }

    /// Uploads the buffer as a part, if it has at least `size` bytes.
    func uploadPart(ifAtLeast size: Int) throws(ConnectError) {
        guard buffer.count >= size else { return }
        let id: String
        if let uploadID { id = uploadID } else { id = try client.createUpload(key) }
        uploadID = id
        partTags.append(
            try client.uploadPart(key, upload: id, number: partTags.count + 1, SharedBytes(buffer)))
        buffer = []
    }

    func complete() throws(ConnectError) {
        try compress(isLast: true)
        do { buffer += try container?.flush() ?? [] } catch {
            throw ConnectError(.failed, "\(error)")
        }
        guard let uploadID else { return try client.putObject(key, SharedBytes(buffer)) }
        try uploadPart(ifAtLeast: 1)
        try client.completeUpload(key, upload: uploadID, tags: partTags)
    }

    /// Deletes the uploaded parts.
    func abort() throws(ConnectError) {
        if let uploadID { try client.abortUpload(key, upload: uploadID) }
    }

    private func compress(isLast: Bool) throws(ConnectError) {
        do { try gzip?.compress(uncompressed, isLast: isLast, into: &buffer) } catch {
            throw ConnectError(.failed, "gzip failed: \(error).")
        }
        uncompressed.removeAll(keepingCapacity: true)
        if isLast { gzip = nil }
    }
}
