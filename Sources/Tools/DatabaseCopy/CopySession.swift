internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCapture
internal import ConnectFormats
internal import ConnectIceberg
internal import ConnectMySQL
internal import ConnectPostgres
internal import ConnectWorker
internal import Model
internal import Platform
internal import Ports
internal import SQLClient
internal import ToolKit

/// One run of the command: it takes the locks, prepares the state, and runs the node and the connectors
/// (docs/copy.md). All methods block.
struct CopySession {
    private static let tickInterval = Duration.milliseconds(200)
    /// How long the database may take to notice that the reader of a slot has been killed.
    private static let slotReleaseTimeout = Duration.seconds(5)

    let context: CopyContext
    let host: ToolContext

    private var plan: CopyPlan { context.plan }
    private var state: StateDirectory { plan.state }

    /// Runs the copy until a signal arrives or `--once` has finished, and returns the exit code.
    func run() throws -> Int32 {
        HostProcess.keepFreedMemory()
        _ = try HostProcess.raiseDescriptorLimit()
        var database: (any CapturedDatabase)? = try context.openDatabase()
        // A first start that fails leaves no directory behind.
        if let database, try state.readIdentity() == nil {
            try DatabaseCheck(plan: plan, output: host.output).run(on: database, isNew: true)
        }
        return try withLocks { claim, identity in
            let runtime = try host.runtime()
            if let database = database.take() {
                try prepare(database, claim: claim, stored: identity, runtime: runtime)
            }
            host.output.progress([
                "Copying \(plan.source.identity) to \(plan.destination.location). The state is in \(state.path)."
            ])
            if let client = plan.cluster { return try runWorker(client, claim, runtime) }
            let node = try EmbeddedNode(
                state, runtime: runtime, onExit: context.interruption.request)
            let result = Result { try runWorker(node.client, claim, runtime) }
            var failure = node.failure
            do { try node.stop() } catch {
                failure = .failed("The embedded node cannot be stopped: \(error)")
            }
            guard case .failed(let message) = failure else { return try result.get() }
            host.output.error(message)
            return ExitCode.failure
        }
    }

    /// Removes the copy's objects from the database and the cluster, and deletes the state.
    func remove() throws -> Int32 {
        let database = try context.openDatabase()
        guard try state.readIdentity() != nil || DestinationClaim.exists(context) else {
            // The slot outlasts the deletion of the state and of the destination.
            let removed = try removeObjects(from: database)
            guard !removed.isEmpty else {
                throw plan.destination.missingCopy
            }
            host.output.progress(removed)
            return ExitCode.success
        }
        return try withLocks { _, identity in
            guard identity?.cluster.isEmpty != false || plan.cluster != nil else {
                throw ToolFailure.failed(
                    "The copy's topics are in a cluster. Add its --bootstrap-server.")
            }
            // Without its state, a later run starts a new copy, even if this removal is interrupted.
            try state.erase()
            try CutChannel(state).remove()
            host.output.progress(
                try removeObjects(from: database)
                    + (identity == nil ? [] : ["Removed the state in \(state.path)."]) + [
                        "The tables in \(plan.destination.location) stay."
                    ])
            return ExitCode.success
        }
    }

    /// Returns a sentence about each object that was removed from the database or from the cluster.
    private func removeObjects(from database: any CapturedDatabase) throws -> [String] {
        var removed: [String] = []
        try context.retrying(for: Self.slotReleaseTimeout) {
            removed = try database.removeObjects()
        }
        guard let client = plan.cluster else { return removed }
        let count = try CopyTopics(context, client: client, runtime: host.runtime()).deleteAll()
        return removed + (count > 0 ? ["Removed \(count) topics."] : [])
    }

    private func withLocks(_ body: (DestinationClaim, StateDirectory.Identity?) throws -> Int32)
        throws -> Int32
    {
        let lock = try state.lock()
        defer { lock.release() }
        let identity = try state.readIdentity()
        if let other = identity?.destination, other != plan.destination.location {
            throw ToolFailure.failed(
                "\(state.path) holds the state of the copy in \(other). Choose another --dir.")
        }
        try EmbeddedNode.awaitPredecessor(context)
        let claim = try DestinationClaim(context, stateID: identity?.id)
        defer {
            do { try claim.release(using: CopyContext(plan, interruption: Interruption())) } catch {
                host.output.error("Warning: \(plan.masked("\(error)"))")
            }
        }
        return try body(claim, identity)
    }

    /// Checks the database, and replaces the state unless it is the complete state that has written last.
    private func prepare(
        _ database: any CapturedDatabase, claim: DestinationClaim, stored: StateDirectory.Identity?,
        runtime: ClientRuntime
    ) throws {
        let topics = try plan.cluster.map { try CopyTopics(context, client: $0, runtime: runtime) }
        let cluster = try topics?.clusterID() ?? ""
        // Without an offset, the connector would start a second snapshot, which lacks the deletes since the first.
        let continues =
            try stored != nil
            && !EmbeddedWorker.offsets(of: plan.captureName, inFile: state.offsetsFile).isEmpty
            && stored?.id == claim.stateID && stored?.cluster == cluster
            && state.isComplete(hasNode: topics == nil)
        try claim.checkKeepsNamesHidden()
        if stored != nil {
            try DatabaseCheck(plan: plan, output: host.output).run(on: database, isNew: !continues)
        }
        if continues, let stored { return try claim.assign(to: stored.id) }
        // Another machine with the same host name may use the same path, and therefore the same names of topics.
        if stored == nil, claim.stateID == nil, let topic = try topics?.existing().first {
            throw ToolFailure.failed(
                "The cluster has the topic \(topic) of another copy whose destination has the same path. "
                    + "Choose another destination. If that copy is no longer needed, delete its topics."
            )
        }
        if claim.stateID != nil {
            host.output.progress([
                "The state of the earlier copy is missing or incomplete, so each table is copied again. "
                    + "Readers see the earlier rows until then."
            ])
        }
        if claim.stateID == nil, plan.source.address.product == .postgres {
            host.output.progress([
                "Tables without a key get REPLICA IDENTITY FULL until --remove. So do all other tables if the user "
                    + "may not create an event trigger."
            ])
        }
        let id = UUID.random(LinuxEntropy().next).description
        try context.retrying(for: Self.slotReleaseTimeout, database.forgetPosition)
        try claim.assign(to: id)
        try state.erase()
        if let topics { try topics.deleteAll() } else { try EmbeddedNode.format(state) }
        try state.create(
            .init(
                id: id, destination: plan.destination.location, cluster: cluster,
                machine: plan.machine))
    }

    private func runWorker(
        _ client: [String: String], _ claim: DestinationClaim, _ runtime: ClientRuntime
    ) throws -> Int32 {
        let log = try StateLogs.makeWriter(to: state.workerLog)
        defer { LogWriter.flush() }
        let plugins =
            ConverterPlugins.all + PostgresPlugins.all + MySQLPlugins.all + IcebergPlugins.all
            + [CompactConverter.plugin(schemasIn: state.schemas)]
        let worker = try EmbeddedWorker(
            properties: plan.workerProperties(client: client), plugins: plugins,
            interruption: context.interruption, log: log.write)
        var monitor: CopyMonitor?
        defer {
            worker.stop()
            monitor?.showFarewell()
        }
        let topics = try CopyTopics(context, client: client, runtime: runtime)
        monitor = try CopyMonitor(context, worker: worker, topics: topics, output: host.output)
        try topics.removeFormerMembers()
        try worker.add(plan.sinkSettings)
        try worker.add(plan.captureSettings)
        while true {
            var problems: [String] = []
            do { try claim.renewIfDue() } catch let error as ConnectError {
                problems.append(error.description)
            }
            try StateLogs.emptyIfFull(state.nodeLog)
            if let code = try monitor?.tick(problems: problems) { return code }
            try context.sleep(for: Self.tickInterval)
        }
    }
}
