internal import Bytes
internal import ClusterMembership
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The APIs that the active controller serves, like Kafka's `ControllerApis`. A broker forwards the admin requests
/// among them unchanged (KIP-590).
enum ControllerAPIs {
    static let entries: [APIEntry] =
        forwarded + [
            entry(.alterPartition, 2...3, AlterPartitionHandler.handle),
            entry(.brokerRegistration, 0...4, BrokerRegistrationHandler.handle),
            APIEntry(.brokerHeartbeat, 0...2, on: [.controller]) { (scope) throws(DecodeError) in
                let request: BrokerHeartbeatRequest = try scope.request()
                // Remember the broker, because the loss of its heartbeat connection is the earliest sign that it has
                // failed.
                scope.connection?.heartbeatOf = BrokerID(request.brokerID)
                scope.decide(request, BrokerHeartbeatHandler.handle)
            },
            entry(.allocateProducerIds, 0...0, AllocateProducerIdsHandler.handle),
            entry(.controllerRegistration, 0...0, ControllerRegistrationHandler.handle),
            entry(.assignReplicasToDirs, 0...0, AssignReplicasToDirsHandler.handle),
        ]

    private static let forwarded: [APIEntry] = [
        admin(.createTopics, 2...7, by: CreateTopicsHandler.handler),
        admin(.deleteTopics, 1...6, by: DeleteTopicsHandler.handler),
        admin(.alterConfigs, 0...2, AlterConfigsHandler.handle),
        admin(.createPartitions, 0...3, by: CreatePartitionsHandler.handler),
        admin(.electLeaders, 0...2, ElectLeadersHandler.handle),
        admin(
            .incrementalAlterConfigs, 0...1, IncrementalAlterConfigsHandler.handle,
            byItself: LoggerLevels.altered, forward: CertificateChanges.forward),
        admin(.alterPartitionReassignments, 0...1, AlterPartitionReassignmentsHandler.handle),
        admin(.listPartitionReassignments, 0...0, ListPartitionReassignmentsHandler.handle),
        admin(.createAcls, 1...3, CreateAclsHandler.handle),
        admin(.deleteAcls, 1...3, DeleteAclsHandler.handle),
        admin(.alterClientQuotas, 0...1, AlterClientQuotasHandler.handle),
        admin(.alterUserScramCredentials, 0...0, AlterUserScramCredentialsHandler.handle),
        admin(
            .createDelegationToken, 1...3, by: CreateDelegationTokenHandler.handler,
            byItself: CreateDelegationTokenHandler.refusal),
        admin(
            .renewDelegationToken, 1...2, by: RenewDelegationTokenHandler.handler,
            byItself: RenewDelegationTokenHandler.refusal),
        admin(
            .expireDelegationToken, 1...2, by: ExpireDelegationTokenHandler.handler,
            byItself: ExpireDelegationTokenHandler.refusal),
        admin(.updateFeatures, 0...2, UpdateFeaturesHandler.handle),
        admin(.unregisterBroker, 0...0, UnregisterBrokerHandler.handle),
    ]

    typealias Handler<Request: RequestMessage> =
        @Sendable (
            Request, Int16, ControllerDriver, @escaping (Request.Response) -> Void
        ) -> Void

    /// Returns the entry for an inter-node API, which only controller listeners serve.
    private static func entry<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, _ handler: @escaping Handler<Request>
    ) -> APIEntry {
        APIEntry(key, versions, on: [.controller]) { (scope) throws(DecodeError) in
            scope.decide(try scope.request(Request.self), handler)
        }
    }

    /// Returns the entry for an admin API, which brokers forward. If `byItself` returns a response, the node sends that
    /// response without involving the controller.
    private static func admin<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, _ handler: @escaping Handler<Request>,
        byItself: @escaping @Sendable (Request, RequestScope) -> Request.Response? = { _, _ in nil
        },
        forward: @escaping @Sendable (Request, RequestScope) -> Void = { $1.forward() }
    ) -> APIEntry {
        admin(key, versions, by: { _ in handler }, byItself: byItself, forward: forward)
    }

    /// Returns the entry for an admin API whose handler needs the request scope, for example for the principal.
    private static func admin<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>,
        by handler: @escaping @Sendable (RequestScope) -> Handler<Request>,
        byItself: @escaping @Sendable (Request, RequestScope) -> Request.Response? = { _, _ in nil
        },
        forward: @escaping @Sendable (Request, RequestScope) -> Void = { $1.forward() }
    ) -> APIEntry {
        APIEntry(key, versions, on: [.broker, .controller]) { (scope) throws(DecodeError) in
            // The broker also decodes the request, so that it never forwards a malformed one.
            let request = try scope.request(Request.self)
            if let response = byItself(request, scope) {
                scope.exchange.respond(response)
                return
            }
            switch scope.exchange.listener.kind {
            case .broker: forward(request, scope)
            case .controller: scope.decide(request, handler(scope))
            }
        }
    }
}

extension RequestScope {
    /// Runs a controller's handler on the metadata loop.
    func decide<Request: RequestMessage>(
        _ request: Request, _ handler: @escaping ControllerAPIs.Handler<Request>
    ) {
        let exchange = exchange
        withController { controller in
            let run = {
                guard controller.isActive || !exchange.isForwarded else {
                    exchange.redirect()
                    return
                }
                handler(request, exchange.version, controller) { exchange.respond($0) }
            }
            let isAdmin = Request.apiKey.facts?.isForwarded == true
            if isAdmin { controller.turns.runInOrder(run) } else { run() }
        }
    }

    /// Responds from a metadata image: the shard's on a broker listener, or the controller's on a controller listener.
    func respondFromImage<Response: ResponseMessage>(
        _ response: @escaping @Sendable (MetadataImage) -> Response
    ) {
        let exchange = exchange
        switch exchange.listener.kind {
        case .broker: exchange.respond(response(shard.context.image))
        case .controller: withController { exchange.respond(response($0.image)) }
        }
    }

    /// Runs `body` with this node's controller on the metadata loop. Closes the connection if the node has no
    /// controller.
    func withController(_ body: @escaping @Sendable (ControllerDriver) -> Void) {
        let exchange = exchange
        guard let cluster = shard.cluster else {
            exchange.closeConnection()
            return
        }
        cluster.run { link in
            guard let controller = link.controller else {
                exchange.closeConnection()
                return
            }
            body(controller)
        }
    }
}
