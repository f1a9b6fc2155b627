public import Bytes
public import Model
public import RemoteStorage
public import ServerCore

/// A broker's access to the topic `__remote_log_metadata`. Its methods are thread-safe and do not block.
///
/// A `key` is hashed like a record key to select a partition of the topic. The records themselves have no keys.
public protocol RemoteLogMetadataClient: AnyObject, Sendable {
    /// A completion runs exactly once, on any thread. It receives nil, or the cause of a failure.
    typealias Completion = @Sendable (_ failure: String?) -> Void

    /// Creates the topic if it is missing, and starts to read all its partitions. This method is called once, and
    /// before any other method.
    ///
    /// - Parameter brokers: The endpoints of all registered brokers on the listener that the client must use.
    func start(brokers: [Endpoint], listener: any RemoteLogMetadataListener)

    /// Completes when the listener has received all records that the partition had before this call.
    func catchUp(key: SharedBytes, completion: @escaping Completion)

    /// Appends records, and completes when the listener has received them. After a failure, the records may or may not
    /// be in the topic.
    func append(_ values: [SharedBytes], key: SharedBytes, completion: @escaping Completion)

    /// Closes the connections and releases the listener.
    func close()
}

/// The receiver of the records that a `RemoteLogMetadataClient` reads.
public protocol RemoteLogMetadataListener: AnyObject, Sendable {
    /// Receives the value of the next record of a partition.
    func received(_ value: SharedBytes)
    /// Called if the topic has lost records that the listener may have received.
    func recordsLost(cause: String)
}

/// The dependencies of tiered storage that a broker receives from outside: the object store and the metadata client.
public struct TieredStorageBackend: Sendable {
    let storage: RemoteStorageManager
    /// True if each request to the store has a high fixed cost, as a request to S3 has (decision 0295).
    let prefersLargeReads: Bool
    /// The maximum size in bytes of a block of the read cache. The simulator lowers it, because its segments are small.
    let blockBytesMax: Int
    let makeMetadataClient: @Sendable (Node) -> any RemoteLogMetadataClient

    public init(
        storage: RemoteStorageManager, prefersLargeReads: Bool = false,
        blockBytesMax: Int = 2 << 20,
        makeMetadataClient: @escaping @Sendable (Node) -> any RemoteLogMetadataClient
    ) {
        (self.storage, self.makeMetadataClient) = (storage, makeMetadataClient)
        self.prefersLargeReads = prefersLargeReads
        self.blockBytesMax = blockBytesMax
    }
}
