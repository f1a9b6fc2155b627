internal import ClientRuntime
internal import Configuration
internal import Model
internal import RegistryServer
internal import ToolKit

/// The check of whether the other controllers are still running, which precedes the recovery of a quorum.
struct ControllerProbe: Sendable {
    /// The time for which the probe waits for each response of a controller.
    private static let timeout = Duration.seconds(2)
    /// The maximum number of addresses that are probed.
    private static let addressesMax = 32

    /// The state of the process at a controller's address.
    enum State: Hashable, Sendable {
        case unreachable
        /// The process responds, but it names no leader.
        case running
        /// The process rejects the probe, for example its credentials, so it may have a leader.
        case unknown(cause: String)
        case hasLeader(BrokerID)
    }

    let host: ToolContext
    let node: NodeConfiguration

    /// Probes the addresses concurrently and returns the state of each address.
    func states(of addresses: [ServerAddress]) async throws(ToolFailure) -> [ServerAddress: State] {
        var admins: [ServerAddress: Admin] = [:]
        let listener = node.controllerListenerNames.first ?? ""
        for address in addresses.prefix(Self.addressesMax) where admins[address] == nil {
            var client = ClientConfiguration(bootstrapServers: [address])
            client.endpointType = .controllers
            client.tls = node.probeTLS(of: listener)
            do {
                client.credentials = try ClientConfiguration.credentials(of: node, on: listener)
            } catch {
                throw .failed(
                    "The credentials for the listener \(listener) are invalid: \(error) Nothing was changed."
                )
            }
            client.operationTimeout = Self.timeout
            admins[address] = Admin(client, runtime: try host.runtime())
        }
        return await withTaskGroup(of: (ServerAddress, State).self) { [admins] group in
            for (address, admin) in admins {
                group.addTask {
                    let state = await Self.state(through: admin)
                    await admin.close()
                    return (address, state)
                }
            }
            var states: [ServerAddress: State] = [:]
            for await (address, state) in group { states[address] = state }
            return states
        }
    }

    private static func state(through admin: Admin) async -> State {
        do { try await admin.waitUntilReachable(within: timeout) } catch {
            if case .timedOut = error { return .unreachable }
            return error.isRetriable ? .unreachable : .unknown(cause: error.description)
        }
        do { return .hasLeader(try await admin.describeQuorum(within: timeout).leaderID) } catch {
            if case .timedOut = error { return .running }
            return error.isRetriable ? .running : .unknown(cause: error.description)
        }
    }
}
