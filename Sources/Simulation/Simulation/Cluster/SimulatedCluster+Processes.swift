package import ClientRuntime
package import SimulatedIO

extension SimulatedCluster {
    /// Starts a process with one event loop on a client host. A scenario can pause and kill the process.
    package func startClientProcess(on host: String) -> (
        process: SimulatedProcess, runtime: ClientRuntime
    ) {
        let process = SimulatedProcess(host: host, time: time)
        let runtime = ClientRuntime(
            loop: SimulatedLoop(process, number: 1),
            transport: SimulatedTransport(network, process),
            entropy: SimulatedEntropy(seed: UInt64(randomInt(0...Int.max))))
        return (process, runtime)
    }
}
