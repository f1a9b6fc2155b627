public import Bytes
public import Model
public import RemoteStorage
public import ServerCore

/// A broker's client for the topic `__remote_log_metadata`. All methods are thread-safe and do not block.
///
/// The `key` parameter of a method is hashed like a record key, and selects a partition of the topic. The records
/// themselves are written without keys.
public protocol RemoteLogMetadataClient: AnyObject, Sendable {
    /// A callback that runs exactly once, on any thread. The callback receives nil after a success, or the cause of the
    /// failure.
    typealias Completion = @Sendable (_ failure: String?) -> Void

    /// Creates the topic if it is missing, and starts to read all its partitions. This method is called once, and
    /// before any other method.
    ///
    /// - Parameter brokers: The endpoints of all registered brokers on the listener that the client must use.
    func start(brokers: [Endpoint], listener: any RemoteLogMetadataListener)

    /// Calls `completion` when the listener has received all records that the selected partition contained before this
    /// call.
    func catchUp(key: SharedBytes, completion: @escaping Completion)

    /// Appends records, and calls `completion` when the listener has received the records. After a failure, the records
    /// may or may not be in the topic.
    func append(_ values: [SharedBytes], key: SharedBytes, completion: @escaping Completion)

    /// Appends values to a cluster-wide config that is a list, or removes values from that list.
    func changeClusterConfig(
        _ name: String, _ operation: ListConfigOperation, _ values: [String],
        completion: @escaping Completion)

    /// Closes the connections and releases the listener.
    func close()
}

/// An operation that adds values to a list-valued config or removes values from it. The raw values are the operation
/// codes of IncrementalAlterConfigs.
public enum ListConfigOperation: Int8, Sendable {
    case append = 2
    case subtract = 3
}

/// The receiver of the records that a `RemoteLogMetadataClient` reads.
public protocol RemoteLogMetadataListener: AnyObject, Sendable {
    /// Called with the value of each record. The records of a partition arrive in offset order.
    func received(_ value: SharedBytes)
    /// Called if the topic has lost records. The listener may already have received some of the lost records.
    func recordsLost(cause: String)
}

/// The dependencies of tiered storage that the executable or the simulator passes to a broker: the object store and the
/// client of the metadata topic.
public struct TieredStorageBackend: Sendable {
    let storage: RemoteStorageManager
    /// A string that identifies the broker's metadata directory on this machine. The string differs in every copy of
    /// that directory, which distinguishes the original broker from a clone (docs/design/tiered-storage.md).
    let brokerLocation: String
    /// True if each request to the store has a high fixed cost, as with S3. Read-ahead then downloads several blocks
    /// with one request (docs/design/tiered-storage.md).
    let prefersLargeReads: Bool
    /// The maximum size in bytes of a block of the read cache. The simulator uses a lower value, because simulated
    /// segments are small.
    let blockBytesMax: Int
    /// Resizes the object store's reader thread pool and upload thread pool. The simulator's object store has no
    /// threads, so the simulator does not provide this function.
    let resizeThreadPools: @Sendable (_ readThreads: Int, _ writeThreads: Int) -> Void
    let makeMetadataClient: @Sendable (Node) -> any RemoteLogMetadataClient

    public init(
        storage: RemoteStorageManager, brokerLocation: String, prefersLargeReads: Bool = false,
        blockBytesMax: Int = 2 << 20,
        resizeThreadPools: (@Sendable (_ readThreads: Int, _ writeThreads: Int) -> Void)? = nil,
        makeMetadataClient: @escaping @Sendable (Node) -> any RemoteLogMetadataClient
    ) {
        (self.storage, self.makeMetadataClient) = (storage, makeMetadataClient)
        self.brokerLocation = brokerLocation
        self.prefersLargeReads = prefersLargeReads
        self.blockBytesMax = blockBytesMax
        self.resizeThreadPools = resizeThreadPools ?? { _, _ in }
    }
}
