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

    /// Returns the topic. If the topic is missing or hidden, this method throws the broker's error.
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
        /// A read of records, which has a low concurrency limit.
        case scan
        /// A read of many records, which has the lowest concurrency limit.
        case export
        /// A change. A read-only console rejects it, and the audit log records it.
        case write
        /// A change that also needs confirmation. The function returns the text that the user must enter, or nil if no
        /// confirmation is needed.
        case destructive(@Sendable (Parameters) throws(APIError) -> String?)

        /// A destructive change that is confirmed by repeating one of its parameters.
        static func confirming(_ name: String) -> Effect {
            .destructive { parameters throws(APIError) in try parameters.text(name) }
        }
    }

    typealias JSONHandler = @Sendable (APICall) async throws -> JSONValue

    let effect: Effect
    let run: @Sendable (APICall) async throws -> HTTPResponse

    static let all: HTTPRouter<Route> = {
        var router = HTTPRouter<Route>()
        addReads(to: &router)
        addWrites(to: &router)
        return router
    }()

    private static func addReads(to router: inout HTTPRouter<Route>) {
        func get(_ path: String, _ run: @escaping JSONHandler) {
            router.addJSON("GET", path, .read, run)
        }
        router.add("GET", "/api/cluster", Route(effect: .read) { try await $0.cluster() })
        get("health") { try await $0.health() }
        get("timeline") { try await $0.timeline() }
        get("doctor") { try await $0.doctor() }
        get("set-aside") { try await $0.setAsideRecords() }
        router.addJSON("GET", "explain", .scan) { try await $0.explain() }
        get("broker") { try await $0.broker() }
        get("catch-up") { try await $0.catchUp() }
        get("topics") { try await $0.topics() }
        get("deleted-topics") { try await $0.deletedTopics() }
        get("topic") { try await $0.topic() }
        router.add("GET", "/api/records", Route(effect: .scan) { try await $0.records() })
        router.add("GET", "/api/records/export", Route(effect: .export) { try await $0.export() })
        get("groups") { try await $0.groups() }
        get("group") { try await $0.group() }
        router.addJSON("POST", "groups/preview-reset", .read) { try await $0.previewReset() }
        get("transactions") { try await $0.transactions() }
        get("acls") { try await $0.acls() }
        get("users") { try await $0.users() }
        get("quotas") { try await $0.quotas() }
        get("reassignments") { try await $0.reassignments() }
        get("balancer") { try await $0.balancer() }
        get("connectors") { try await $0.connectors() }
        get("connector") { try await $0.connector() }
        get("connector-plugins") { try await $0.connectorPlugins() }
        get("connector-plugin") { try await $0.connectorPlugin() }
        get("schemas") { try await $0.schemas() }
        get("schema") { try await $0.schema() }
        router.addJSON("POST", "schemas/check", .read) { try await $0.checkSchema() }
    }

    private static func addWrites(to router: inout HTTPRouter<Route>) {
        func post(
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
        router.addJSON("POST", "cluster/elect-preferred", .destructive { _ in "elect" }) {
            try await $0.electPreferred()
        }
        router.addJSON("POST", "records/produce", .write) { try await $0.produce() }
        router.addJSON("POST", "records/resend", .write) { try await $0.resend() }
        router.addJSON("POST", "schemas/register", .write) { try await $0.registerSchema() }
        post("topics/create", .write) { try await $0.createTopic() }
        post("topics/configure", .confirming("name")) { try await $0.configureTopic() }
        post("topics/add-partitions", .confirming("name")) { try await $0.addPartitions() }
        post("topics/delete", .confirming("name")) { try await $0.deleteTopic() }
        post("topics/undelete", .write) { try await $0.undeleteTopic() }
        post("topics/purge", .confirming("name")) { try await $0.purgeDeletedTopic() }
        post("groups/reset", .confirming("id")) { try await $0.resetOffsets() }
        post("groups/delete", .confirming("id")) { try await $0.deleteGroup() }
        post("transactions/abort", .confirming("id")) { try await $0.abortTransaction() }
        post("acls/create", .confirming("principal")) { try await $0.createAcl() }
        post("acls/delete", .confirming("principal")) { try await $0.deleteAcl() }
        post("users/set", .confirming("name")) { try await $0.setUser() }
        post("users/delete", .confirming("name")) { try await $0.deleteUser() }
        post("quotas/set", .destructive { _ in "quota" }) { try await $0.setQuotas() }
        post("reassignments/start", .confirming("topic")) { try await $0.startReassignment() }
        post("reassignments/cancel", .confirming("topic")) { try await $0.cancelReassignment() }
        // A validation makes the worker connect to the systems that the configuration names, so it counts as a change.
        router.addJSON("POST", "connectors/validate", .write) { try await $0.validateConnector() }
        post("connectors/create", .confirming("name")) { try await $0.saveConnector(isNew: true) }
        post("connectors/configure", .confirming("name")) {
            try await $0.saveConnector(isNew: false)
        }
        post("connectors/action", .destructive(APICall.connectorConfirmation)) {
            try await $0.connectorAction()
        }
    }
}

extension HTTPRouter<Route> {
    fileprivate mutating func addJSON(
        _ method: String, _ path: String, _ effect: Route.Effect, _ run: @escaping Route.JSONHandler
    ) {
        add(method, "/api/\(path)", Route(effect: effect) { .init(json: try await run($0)) })
    }
}
