internal import ClientRuntime
internal import Configuration
internal import ObjectAccess
internal import Ports
internal import RemoteLogClient
internal import RemoteStorage
internal import SimulatedIO
internal import TieredStorage

extension SimulatedObjectStore {
    /// Returns the tiered storage of one broker process. The metadata client runs on the first data loop.
    func backend(
        for process: SimulatedProcess, in world: NodeEnvironment, _ configuration: NodeConfiguration
    ) -> TieredStorageBackend {
        var layout = RemoteStorageSettings(location: .directory(path: "/bucket"))
        layout.chunkSize = 1 << 10
        let runtime = ClientRuntime(
            loop: world.dataLoops[0], transport: world.transport, entropy: world.entropy)
        do {
            let settings = try MetadataTopicSettings(configuration.settings)
            let storage = try RemoteStorageManager(
                store: client(for: process), settings: layout, fileSystem: world.fileSystem,
                entropy: world.entropy)
            // With this block size, a segment of 1 KiB has several blocks, and read-ahead downloads the blocks in two
            // groups.
            return TieredStorageBackend(
                storage: storage, prefersLargeReads: true, blockBytesMax: 192
            ) {
                MetadataTopicClient(node: $0, settings: settings, runtime: runtime)
            }
        } catch {
            preconditionFailure("invalid tiered storage settings for a simulated node: \(error)")
        }
    }
}
