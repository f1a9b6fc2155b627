public import Bytes
public import ClientRuntime
public import Model
internal import Ports
public import ServerCore
public import TieredStorage

/// The implementation of `RemoteLogMetadataClient` over the Kafka protocol. It forwards each call to the event loop of
/// its `ClientRuntime`.
public final class MetadataTopicClient: RemoteLogMetadataClient {
    private let session: LoopBound<MetadataTopicSession>

    /// Creates the client. It connects when the broker first needs `__remote_log_metadata`.
    ///
    /// - Parameter configure: Changes the client's configuration, which initially has the addresses of the brokers and
    ///   the node's own credentials. The closure runs again whenever the client reconnects, so that renewed credentials
    ///   take effect.
    public init(
        node: Node, settings: MetadataTopicSettings, runtime: ClientRuntime,
        configure: @escaping @Sendable (inout ClientConfiguration) throws -> Void = { _ in }
    ) {
        session = LoopBound(
            MetadataTopicSession(
                node: node, settings: settings, runtime: runtime, configure: configure),
            on: runtime.loop)
    }

    public func start(brokers: [Endpoint], listener: any RemoteLogMetadataListener) {
        session.post { $0.start(brokers: brokers, listener: listener) }
    }

    public func catchUp(key: SharedBytes, completion: @escaping Completion) {
        session.post { $0.submit(values: [], key: key, completion: completion) }
    }

    public func append(_ values: [SharedBytes], key: SharedBytes, completion: @escaping Completion)
    {
        session.post { $0.submit(values: values, key: key, completion: completion) }
    }

    public func changeClusterConfig(
        _ name: String, _ operation: ListConfigOperation, _ values: [String],
        completion: @escaping Completion
    ) {
        session.post { $0.changeClusterConfig(name, operation, values, completion: completion) }
    }

    public func close() { session.run { $0.close() } }
}
