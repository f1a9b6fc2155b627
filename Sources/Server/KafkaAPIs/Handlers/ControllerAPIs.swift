internal import Bytes
internal import ClusterMembership
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import PrivateMessages
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The APIs that the active controller serves, like Kafka's `ControllerApis`. A broker forwards the admin requests
/// among them (KIP-590).
enum ControllerAPIs {
    static let entries: [APIEntry] =
        forwarded + [
            entry(.alterPartition, 2...3, AlterPartitionHandler.handle),
            entry(.brokerRegistration, 0...4, BrokerRegistrationHandler.handle),
            APIEntry(.brokerHeartbeat, 0...2, on: [.controller]) { (scope) throws(DecodeError) in
                try BrokerHeartbeatHandler.handle(scope)
            },
            entry(.allocateProducerIds, 0...0, AllocateProducerIdsHandler.handle),
            entry(.controllerRegistration, 0...0, ControllerRegistrationHandler.handle),
            entry(.assignReplicasToDirs, 0...0, AssignReplicasToDirsHandler.handle),
            entry(.reportDeletedTopics, 0...0, ReportDeletedTopicsHandler.handle),
            entry(.commitMirrorChange, 0...0, CommitMirrorChangeHandler.handle),
        ]

    private static let forwarded: [APIEntry] = [
        adminEntry(
            .createTopics, 2...7, by: CreateTopicsHandler.handler,
            localResponse: { request, scope in
                CreateTopicsHandler.chargeResults(of: request, scope)
                return nil
            }),
        adminEntry(.deleteTopics, 1...6, by: DeleteTopicsHandler.handler),
        adminEntry(
            .alterConfigs, 0...2, by: AlterConfigsHandler.handler,
            forward: BrokerConfigValidator.forward
        ),
        adminEntry(.createPartitions, 0...3, by: CreatePartitionsHandler.handler),
        adminEntry(.electLeaders, 0...2, ElectLeadersHandler.handle),
        APIEntry(.incrementalAlterConfigs, 0...1, on: [.broker, .controller]) {
            (scope) throws(DecodeError) in try IncrementalAlterConfigsHandler.handle(scope)
        },
        adminEntry(.alterPartitionReassignments, 0...1, AlterPartitionReassignmentsHandler.handle),
        adminEntry(.listPartitionReassignments, 0...0, ListPartitionReassignmentsHandler.handle),
        adminEntry(.createAcls, 1...3, CreateAclsHandler.handle),
        adminEntry(.deleteAcls, 1...3, DeleteAclsHandler.handle),
        adminEntry(.alterClientQuotas, 0...1, AlterClientQuotasHandler.handle),
        adminEntry(.alterUserScramCredentials, 0...0, AlterUserScramCredentialsHandler.handle),
        adminEntry(
            .createDelegationToken, 1...3, by: CreateDelegationTokenHandler.handler,
            localResponse: CreateDelegationTokenHandler.validate),
        adminEntry(
            .renewDelegationToken, 1...2, by: RenewDelegationTokenHandler.handler,
            localResponse: RenewDelegationTokenHandler.errorResponse),
        adminEntry(
            .expireDelegationToken, 1...2, by: ExpireDelegationTokenHandler.handler,
            localResponse: ExpireDelegationTokenHandler.errorResponse),
        adminEntry(.updateFeatures, 0...2, UpdateFeaturesHandler.handle),
        adminEntry(.unregisterBroker, 0...0, UnregisterBrokerHandler.handle),
        adminEntry(.unregisterController, 0...0, UnregisterControllerHandler.handle),
        adminEntry(.attachTopic, 0...0, by: AttachTopicHandler.handler),
        adminEntry(.listDeletedTopics, 0...0, by: ListDeletedTopicsHandler.handler),
        adminEntry(.undeleteTopic, 0...0, by: UndeleteTopicHandler.handler),
        adminEntry(.purgeDeletedTopic, 0...0, by: PurgeDeletedTopicHandler.handler),
    ]

    typealias Handler<Request: RequestMessage> =
        @Sendable (
            Request, Int16, ControllerDriver, @escaping (Request.Response) -> Void
        ) -> Void

    /// Returns the API table entry for an inter-node API, which only controller listeners serve.
    private static func entry<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, _ handler: @escaping Handler<Request>
    ) -> APIEntry {
        APIEntry(key, versions, on: [.controller]) { (scope) throws(DecodeError) in
            scope.runOnController(try scope.request(Request.self), handler)
        }
    }

    /// Returns the API table entry for an admin API, which brokers forward. If `localResponse` returns a response, the
    /// node sends that response without involving the controller.
    private static func adminEntry<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, _ handler: @escaping Handler<Request>,
        localResponse: @escaping @Sendable (Request, RequestScope) -> Request.Response? = { _, _ in
            nil
        },
        forward: @escaping @Sendable (Request, RequestScope) -> Void = { $1.forward() }
    ) -> APIEntry {
        adminEntry(
            key, versions, by: { _ in handler }, localResponse: localResponse, forward: forward)
    }

    /// Returns the API table entry for an admin API whose handler needs the request scope, for example for the
    /// principal.
    private static func adminEntry<Request: RequestMessage>(
        _ key: ApiKey, _ versions: ClosedRange<Int16>,
        by handler: @escaping @Sendable (RequestScope) -> Handler<Request>,
        localResponse: @escaping @Sendable (Request, RequestScope) -> Request.Response? = { _, _ in
            nil
        },
        forward: @escaping @Sendable (Request, RequestScope) -> Void = { $1.forward() }
    ) -> APIEntry {
        APIEntry(key, versions, on: [.broker, .controller]) { (scope) throws(DecodeError) in
            // The broker also decodes the request, so that it never forwards a malformed one.
            let request = try scope.request(Request.self)
            if let response = localResponse(request, scope) {
                scope.context.respond(response)
                return
            }
            switch scope.context.listener.kind {
            case .broker: forward(request, scope)
            case .controller: scope.runOnController(request, handler(scope))
            }
        }
    }
}

extension RequestScope {
    /// Runs a controller's handler on the metadata loop.
    func runOnController<Request: RequestMessage>(
        _ request: Request, _ handler: @escaping ControllerAPIs.Handler<Request>
    ) {
        let context = context
        withController { controller in
            let run = {
                guard controller.isActive || !context.isForwarded else {
                    context.redirect()
                    return
                }
                handler(request, context.version, controller) { response in
                    if context.isForwarded, response.reportsNotController {
                        context.redirect(with: response)
                    } else {
                        context.respond(response)
                    }
                }
            }
            let isAdmin = Request.apiKey.descriptor?.isForwarded == true
            if isAdmin { controller.timeSliceScheduler.runInOrder(run) } else { run() }
        }
    }

    /// Responds from a metadata image: the shard's on a broker listener, or the controller's on a controller listener.
    func respondFromImage<Response: ResponseMessage>(
        _ response: @escaping @Sendable (MetadataImage) -> Response
    ) {
        let context = context
        switch context.listener.kind {
        case .broker: context.respond(response(shard.context.image))
        case .controller: withController { context.respond(response($0.image)) }
        }
    }

    /// Runs `body` with this node's controller on the metadata loop. Closes the connection if the node has no
    /// controller.
    func withController(_ body: @escaping @Sendable (ControllerDriver) -> Void) {
        let context = context
        withControlPlane { controlPlane in
            guard let controller = controlPlane.controller else {
                context.closeConnection()
                return
            }
            body(controller)
        }
    }
}

extension ResponseMessage {
    /// True if the response contains NOT_CONTROLLER. That error means that the controller resigned, or could not write
    /// its log, before it completed the request.
    ///
    /// This property examines only the first `ResponseErrors.entriesMax` errors. That is normally enough, because
    /// NOT_CONTROLLER is set on every valid item of the request, such as each topic. The property can miss
    /// NOT_CONTROLLER only if that many invalid items come first.
    fileprivate var reportsNotController: Bool {
        var errors = ResponseErrors()
        collectErrors(into: &errors)
        return errors.entries.contains { $0.code == .notController }
    }
}
