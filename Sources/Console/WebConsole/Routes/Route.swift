internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports
internal import TextFormats

/// One authenticated request to the console's API. Each route is implemented as a method of this type.
struct APICall: Sendable {
    let parameters: Parameters
    let identity: ClientIdentity
    let settings: ConsoleSettings
    let http: any HTTPTransport
    let cancellation: RequestCancellation

    var view: ClusterView { identity.view }
    var admin: Admin { identity.view.admin }

    /// Returns the named topic. Throws the broker's error if the topic does not exist or the user may not describe it.
    func topic(named name: Identifier) async throws -> Topology.Topic {
        var topology = try await view.topology.value()
        if topology[name] == nil {
            _ = try await admin.describeTopics([name]).first?.result.get()
            await view.topology.invalidate()
            topology = try await view.topology.value()
        }
        guard let topic = topology[name] else {
            throw APIError(.notFound, "The topic \(name) does not exist.")
        }
        return topic
    }
}

/// A route of the API and the checks that precede it. docs/console-api.md specifies all routes.
struct Route: Sendable {
    enum Effect: Sendable {
        case read
        /// A route that reads records. Only a few such requests may run at the same time.
        case scan
        /// A route that exports many records. Exports have the lowest concurrency limit.
        case export
        /// A change to the cluster. A read-only console rejects the request, and the audit log records each change.
        case write
        /// A change that also needs confirmation. The function returns the text that the user must enter, or nil if no
        /// confirmation is needed.
        case destructive(@Sendable (Parameters) throws(APIError) -> String?)

        /// Returns a `destructive` effect that the user must confirm by typing the value of the parameter `name`.
        static func confirming(_ name: String) -> Effect {
            .destructive { parameters throws(APIError) in try parameters.text(name) }
        }
    }

    typealias JSONHandler = @Sendable (APICall) async throws -> JSONValue

    let effect: Effect
    let run: @Sendable (APICall) async throws -> HTTPResponse

    static let all: HTTPRouter<Route> = {
        var router = HTTPRouter<Route>()
        addReadRoutes(to: &router)
        addWriteRoutes(to: &router)
        return router
    }()

    private static func addReadRoutes(to router: inout HTTPRouter<Route>) {
        func addGetRoute(_ path: String, _ run: @escaping JSONHandler) {
            router.addJSONRoute("GET", path, .read, run)
        }
        router.add("GET", "/api/cluster", Route(effect: .read) { try await $0.describeCluster() })
        addGetRoute("health") { try await $0.describeClusterHealth() }
        addGetRoute("permissions") { try await $0.describePermissions() }
        addGetRoute("timeline") { try await $0.listTimelineEvents() }
        addGetRoute("doctor") { try await $0.runDoctorChecks() }
        addGetRoute("status") { try await $0.describeStatus() }
        router.addJSONRoute("GET", "explain", .scan) { try await $0.explainRequestedSubject() }
        addGetRoute("broker") { try await $0.describeBroker() }
        addGetRoute("catch-up") { try await $0.listOutOfSyncReplicas() }
        addGetRoute("topics") { try await $0.listTopics() }
        addGetRoute("deleted-topics") { try await $0.listDeletedTopics() }
        addGetRoute("topic") { try await $0.describeTopic() }
        router.add("GET", "/api/records", Route(effect: .scan) { try await $0.readRecords() })
        router.add(
            "GET", "/api/records/export", Route(effect: .export) { try await $0.exportRecords() })
        addGetRoute("groups") { try await $0.listGroups() }
        addGetRoute("group") { try await $0.describeRequestedGroup() }
        router.addJSONRoute("POST", "groups/preview-reset", .read) {
            try await $0.previewOffsetReset()
        }
        addGetRoute("transactions") { try await $0.listTransactions() }
        addGetRoute("acls") { try await $0.listAcls() }
        addGetRoute("users") { try await $0.listScramUsers() }
        addGetRoute("quotas") { try await $0.listQuotas() }
        addGetRoute("reassignments") { try await $0.listReassignments() }
        addGetRoute("backup") { try await $0.describeBackup() }
        addGetRoute("mirrors") { try await $0.listMirrors() }
        addGetRoute("balancer") { try await $0.describeBalancer() }
        addGetRoute("connectors") { try await $0.listConnectors() }
        addGetRoute("connector") { try await $0.describeConnector() }
        addGetRoute("connector-plugins") { try await $0.listConnectorPlugins() }
        addGetRoute("connector-plugin") { try await $0.describeConnectorPlugin() }
        addGetRoute("schemas") { try await $0.listSubjects() }
        addGetRoute("schema") { try await $0.describeSchemaVersion() }
        router.addJSONRoute("POST", "schemas/check", .read) {
            try await $0.checkSchemaCompatibility()
        }
    }

    private static func addWriteRoutes(to router: inout HTTPRouter<Route>) {
        func addPostRoute(
            _ path: String, _ effect: Effect,
            _ run: @escaping @Sendable (APICall) async throws -> Void
        ) {
            let route = Route(effect: effect) { call in
                try await run(call)
                await call.view.invalidate()
                return HTTPResponse(json: [:])
            }
            router.add("POST", "/api/\(path)", route)
        }
        router.addJSONRoute("POST", "cluster/elect-preferred", .destructive { _ in "elect" }) {
            try await $0.electPreferredLeaders()
        }
        router.addJSONRoute("POST", "records/produce", .write) { try await $0.produceRecord() }
        router.addJSONRoute("POST", "records/resend", .write) { try await $0.resendRecord() }
        router.addJSONRoute("POST", "schemas/register", .write) { try await $0.registerSchema() }
        addPostRoute("schemas/configure", .confirming("subject")) {
            try await $0.setSchemaCompatibility()
        }
        addPostRoute("schemas/delete", .confirming("subject")) { try await $0.deleteSchema() }
        addPostRoute("brokers/configure", .confirming("id")) { try await $0.configureBroker() }
        addPostRoute("topics/create", .write) { try await $0.createTopic() }
        addPostRoute("topics/configure", .confirming("name")) { try await $0.configureTopic() }
        addPostRoute("topics/add-partitions", .confirming("name")) { try await $0.addPartitions() }
        addPostRoute("topics/empty", .confirming("name")) { try await $0.emptyTopic() }
        addPostRoute("topics/delete", .confirming("name")) { try await $0.deleteTopic() }
        addPostRoute("topics/undelete", .write) { try await $0.undeleteTopic() }
        addPostRoute("topics/purge", .confirming("name")) { try await $0.purgeDeletedTopic() }
        addPostRoute("groups/reset", .confirming("id")) { try await $0.resetOffsets() }
        addPostRoute("groups/delete", .confirming("id")) { try await $0.deleteGroup() }
        addPostRoute("transactions/abort", .confirming("id")) { try await $0.abortTransaction() }
        addPostRoute("acls/create", .confirming("principal")) { try await $0.createAcl() }
        addPostRoute("acls/delete", .confirming("principal")) { try await $0.deleteAcl() }
        addPostRoute("users/set", .confirming("name")) { try await $0.setScramCredential() }
        addPostRoute("users/delete", .confirming("name")) { try await $0.deleteScramCredential() }
        addPostRoute("quotas/set", .destructive { _ in "quota" }) { try await $0.setQuotas() }
        addPostRoute("reassignments/start", .confirming("topic")) {
            try await $0.startReassignment()
        }
        addPostRoute("reassignments/cancel", .confirming("topic")) {
            try await $0.cancelReassignment()
        }
        // Validation counts as a write, because the worker connects to the external systems in the configuration.
        router.addJSONRoute("POST", "connectors/validate", .write) {
            try await $0.validateConnector()
        }
        addPostRoute("connectors/create", .confirming("name")) {
            try await $0.saveConnector(isNew: true)
        }
        addPostRoute("connectors/configure", .confirming("name")) {
            try await $0.saveConnector(isNew: false)
        }
        addPostRoute("connectors/action", .destructive(APICall.confirmationTextForConnectorAction))
        {
            try await $0.performConnectorAction()
        }
    }
}

extension HTTPRouter<Route> {
    fileprivate mutating func addJSONRoute(
        _ method: String, _ path: String, _ effect: Route.Effect, _ run: @escaping Route.JSONHandler
    ) {
        add(method, "/api/\(path)", Route(effect: effect) { .init(json: try await run($0)) })
    }
}
