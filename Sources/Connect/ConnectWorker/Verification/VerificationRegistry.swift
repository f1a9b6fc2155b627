internal import ConnectAPI
internal import ConnectCore
internal import ConnectVerification
internal import Platform
internal import Ports
private import Synchronization
internal import TextFormats

/// The running and the recently finished verifications of a worker. Each verification has its own thread.
final class VerificationRegistry: Sendable {
    /// The states of a verification. A verification starts as `running`, and changes its state only once.
    private enum State {
        case running(TaskProgress)
        case completed(outcome: VerificationOutcome, tables: [JSONValue], warnings: [String])
        case failed(String)
    }

    private struct Verification {
        let connector: String
        let options: VerificationOptions
        let interruption = Interruption()
        var state = State.running(TaskProgress(activity: "connecting", completed: 0))
        /// The description of each repair that the verification has planned so far.
        var repairPlans: [String] = []

        var isRunning: Bool { if case .running = state { true } else { false } }
    }

    private static let runningMax = 2
    /// The maximum number of verifications that the worker retains. Only a connector's latest verification is retained.
    private static let retainedMax = 20

    private let verifications = Mutex<[Verification]>([])

    /// Starts the verification of a connector, unless a verification with the same options is already running.
    func start(
        _ setup: ConnectorSetup, options: VerificationOptions, connector: VerifiedConnectorState,
        worker: Worker
    ) throws {
        try Self.checkIsSupported(setup.plugin, options: options)
        let added = Verification(connector: setup.name, options: options)
        guard try insert(added) else { return }
        do {
            try SystemThread(name: "connect-verify") { [self] in
                Signals.blockBrokenPipesOnCurrentThread()
                let services = PluginServices(
                    Job(setup.name), setup, worker: worker, interruption: added.interruption)
                setState(
                    run(services, options: options, connector: connector),
                    of: setup.name)
            }.detach()
        } catch {
            setState(.failed("The worker could not start a thread: \(error)"), of: setup.name)
        }
    }

    /// Requests that the running verification of a connector ends. The verification then has the state `FAILED`.
    func cancel(_ connector: String) throws(RequestError) {
        try verification(of: connector).interruption.request()
    }

    /// Returns the state of a connector's latest verification, in the format of the REST API.
    func json(of connector: String) throws(RequestError) -> JSONValue {
        let verification = try verification(of: connector)
        let plans: JSONValue? =
            verification.options.repairs
            ? .array(verification.repairPlans.map(JSONValue.string)) : nil
        switch verification.state {
        case .running(let progress):
            let fields = JSONValue(fields: [
                "activity": .string(progress.activity), "completed": .integer(progress.completed),
                "total": progress.total.map { .integer($0) },
            ])
            return JSONValue(fields: [
                "name": .string(connector), "state": .string("RUNNING"), "progress": fields,
                "repairPlans": plans,
            ])
        case .completed(let outcome, let tables, let warnings):
            return JSONValue(fields: [
                "name": .string(connector), "state": .string("COMPLETED"),
                "outcome": .string(outcome.rawValue),
                "tables": .array(tables), "warnings": .array(warnings.map(JSONValue.string)),
                "repairPlans": plans,
            ])
        case .failed(let cause):
            return JSONValue(fields: [
                "name": .string(connector), "state": .string("FAILED"), "error": .string(cause),
            ])
        }
    }

    private static func checkIsSupported(_ plugin: Plugin, options: VerificationOptions)
        throws(RequestError)
    {
        if plugin.connectorType is any VerifiableSource.Type { return }
        guard plugin.connectorType is any VerifiableSink.Type else {
            throw RequestError(
                400,
                "The connector cannot be verified. "
                    + "Verification supports only change data capture connectors and SQL sinks."
            )
        }
        guard options.repairs else { return }
        throw RequestError(
            400,
            "Only a capture connector can repair a difference. To write a sink's rows again, stop the sink, reset its "
                + "offsets and resume it.")
    }

    /// Adds a verification. Returns false if an equal verification is already running.
    private func insert(_ added: Verification) throws(RequestError) -> Bool {
        try verifications.withLock { all throws(RequestError) in
            if let running = all.first(where: { $0.connector == added.connector && $0.isRunning }) {
                if running.options == added.options, !running.interruption.isRequested {
                    return false
                }
                throw RequestError(
                    409,
                    "Another verification of the connector is running. Retry when it has ended.")
            }
            guard all.count(where: \.isRunning) < Self.runningMax else {
                throw RequestError(
                    429,
                    "The worker already runs \(Self.runningMax) verifications. Retry when a verification has ended."
                )
            }
            all.removeAll { $0.connector == added.connector }
            if all.count >= Self.retainedMax, let oldest = all.firstIndex(where: { !$0.isRunning })
            {
                all.remove(at: oldest)
            }
            all.append(added)
            return true
        }
    }

    private func verification(of connector: String) throws(RequestError) -> Verification {
        guard let found = verifications.withLock({ $0.first { $0.connector == connector } }) else {
            throw RequestError(
                404,
                "The connector \(connector) has no verification. "
                    + "A verification is lost when its worker restarts, or when the connector's task moves."
            )
        }
        return found
    }

    private func setState(_ state: State, of connector: String) {
        update(connector) { $0.state = state }
    }

    private func update(_ connector: String, _ change: (inout Verification) -> Void) {
        verifications.withLock { all in
            if let index = all.firstIndex(where: { $0.connector == connector }) {
                change(&all[index])
            }
        }
    }

    private func run(
        _ services: PluginServices, options: VerificationOptions, connector: VerifiedConnectorState
    ) -> State {
        do {
            let session = try VerificationSession(
                services, options: options, connector: connector
            ) {
                self.setState(.running($0), of: services.connectorName)
            }
            session.onRepairPlan = { plan in
                self.update(services.connectorName) { $0.repairPlans.append(plan.description) }
            }
            let results = try session.compareTables()
            let outcome = VerificationOutcome(of: results)
            services.log.info(
                "verificationCompleted", ["outcome": outcome.rawValue, "tables": results.count])
            return .completed(
                outcome: outcome, tables: results.map(\.json),
                warnings: session.warnings.map { $0.masking(services.secrets) })
        } catch {
            let cause =
                if services.interruption.isRequested {
                    "The verification was cancelled."
                } else {
                    "\(error)".masking(services.secrets)
                }
            services.log.warn("verificationFailed", ["cause": cause])
            return .failed(cause)
        }
    }
}
