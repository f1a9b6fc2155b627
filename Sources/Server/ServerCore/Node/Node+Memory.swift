internal import Configuration
internal import Ports
internal import Telemetry

/// The limits that depend on both the configuration and the `MemoryPlan`.
extension Node {
    /// The size of the largest request: `socket.request.max.bytes`, unless the memory limit requires a smaller size.
    public var requestSizeMax: Int { min(configuration.requestMaxBytes, memory.requestSizeMax) }

    /// The memory budget for the journal of each log directory.
    public var journalMemoryBytes: Int {
        memory.journalBytes(directoryCount: configuration.logDirectories.count)
    }

    /// Returns the size of a socket buffer. A positive value in the configuration file applies if the memory plan
    /// allows it. Otherwise the size from the memory plan replaces the value of `setting`.
    public func socketBufferBytes(_ setting: String) -> Int {
        let configured = configuration.settings.int(setting)
        guard isSetInFile(setting, above: 0) else { return memory.socketBufferBytes ?? configured }
        return min(configured, memory.socketBufferBytesMax ?? .max)
    }

    /// True if the kernel sizes the receive buffer of an accepted connection until the connection sends wide requests.
    /// The default of `socket.receive.buffer.bytes` then applies only to such connections.
    public var adaptsReceiveBuffers: Bool {
        configuration.settings.fromFile["socket.receive.buffer.bytes"] == nil
            && memory.socketBufferBytes == nil
    }

    /// Returns the reserve of the followers that have sent their current broker epoch, or the reserve of all other
    /// connections from brokers.
    public func peerReserve(isVerified: Bool) -> PeerReserve {
        isVerified ? followerReserve : unverifiedPeerReserve
    }

    /// Returns the number of connections that each other broker may have over a connection limit.
    public func reservedConnectionsPerBroker(isVerified: Bool) -> Int {
        let loops = world.dataLoops.count
        // A follower has one fetcher for each of its loops and directories, and may be larger than this node.
        return isVerified ? max(16, 2 * loops * configuration.logDirectories.count) : 8 + 2 * loops
    }

    /// Logs the limits that were derived from the memory limit, and the settings that conflict with them.
    public func logMemoryPlan() {
        guard let limit = memory.limit else { return }
        log.info(
            "memoryLimit",
            [
                "brokerBytes": limit, "requestBytes": requestBudget.limit,
                "requestSizeMax": requestSizeMax,
                "decompressedBytesMax": memory.decompressedBytesMax,
                "connectionsMax": connectionsMax,
            ])
        let lowered = [
            ("num.event.loops", memory.dataLoopsMax),
            ("socket.request.max.bytes", memory.requestSizeMax),
            ("log.cleaner.dedupe.buffer.size", memory.cleanerBytes),
            ("replica.fetch.response.max.bytes", memory.replicaFetchBytes),
            ("socket.send.buffer.bytes", memory.socketBufferBytesMax ?? .max),
            ("socket.receive.buffer.bytes", memory.socketBufferBytesMax ?? .max),
        ]
        for (name, planned) in lowered where isSetInFile(name, above: planned) {
            warn(
                name,
                "The memory limit allows at most \(planned). Raise the limit to use the configured value."
            )
        }
        let overridden = [
            ("queued.max.request.bytes", memory.requestBytes),
            ("max.connections", memory.connectionsMax),
        ]
        for (name, planned) in overridden where isSetInFile(name, above: planned) {
            warn(
                name,
                "Above \(planned), clients can exceed the memory limit. Lower the value or raise the limit."
            )
        }
    }

    private func isSetInFile(_ name: String, above planned: Int) -> Bool {
        configuration.settings.fromFile[name] != nil && configuration.settings.int(name) > planned
    }

    private func warn(_ setting: String, _ reason: String) {
        log.warn("configuration", ["warning": "\(setting): \(reason)"])
    }
}
