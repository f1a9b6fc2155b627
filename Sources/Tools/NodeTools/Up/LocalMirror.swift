internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import InternalRecords
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The cluster mirror of `martlet up --sites 2`, with which the second local cluster (site b) copies all topics of the
/// first cluster (site a).
struct LocalMirror {
    private static let name: Identifier = "dr"
    private static let timeout = Duration.seconds(20)
    /// The pause before a failed mirror command is retried. The command that starts the mirror can reach a broker
    /// that has not yet applied the metadata record that creates the mirror.
    private static let retryBackoff = Duration.milliseconds(100)

    private let source: LocalClusterLayout
    private let destination: LocalClusterLayout
    private let access: LocalClusterAccess

    /// Describes the mirror between the two local clusters. Returns nil if `martlet up` runs only one cluster.
    init?(_ plan: LocalClusterLayout, _ access: LocalClusterAccess) {
        let sites = plan.sites
        guard sites.count == 2 else { return nil }
        (source, destination) = (sites[0], sites[1])
        self.access = access
    }

    /// Creates the mirror when the two local clusters start for the first time, and returns the lines to print. On
    /// later starts, this method leaves the mirror unchanged, because the user may have failed over or deleted the
    /// mirror.
    func create(on host: ToolContext, _ runtime: ClientRuntime) async throws(ToolFailure)
        -> [String]
    {
        let command =
            "martlet cluster-mirrors --bootstrap-server \(destination.servers[0]) --mirror \(Self.name)"
        let marker = source.directory + "/mirror.created"
        guard !host.fileSystem.exists(marker) else {
            return ["To see the mirror of site a on site b, run: \(command) --describe"]
        }
        let deadline = SystemClock.monotonic() + Self.timeout
        while let error = await attemptToCreate(runtime) {
            guard SystemClock.monotonic() < deadline, await pause(for: Self.retryBackoff) else {
                throw .failed(
                    "Site b cannot mirror site a: \(error). The next start tries it again.")
            }
        }
        try host.write("", to: marker, in: source.directory)
        return [
            "Site b mirrors all topics of site a.",
            "To fail over, run: \(command) --stop --topics '.*'",
        ]
    }

    /// Creates the mirror unless it exists, and starts it for all topics. Returns the error, or nil.
    private func attemptToCreate(_ runtime: ClientRuntime) async -> ClientError? {
        let create = ClusterMirrorCommand(
            actionCode: ClusterMirrorAction.create.rawValue, mirrorName: Self.name,
            properties: [.init(name: "bootstrap.servers", value: source.bootstrapServers)]
                + access.properties.map { .init(name: $0.name, value: $0.value) })
        let start = ClusterMirrorCommand(
            actionCode: ClusterMirrorAction.start.rawValue, mirrorName: Self.name, topics: [".*"])
        let client = access.client(of: destination)
        for command in [create, start] {
            do throws(ClientError) {
                _ = try await withTemporaryAdmin(client, runtime, timeout: Self.timeout) {
                    admin throws(ClientError) in try await admin.execute(command)
                }
            } catch {
                guard case .rejected(.duplicateResource, _) = error else { return error }
            }
        }
        return nil
    }
}
