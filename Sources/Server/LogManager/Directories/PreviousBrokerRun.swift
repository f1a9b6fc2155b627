package import Model

/// The registration of the previous broker process, as recorded in the log directories.
package struct PreviousBrokerRun: Hashable, Sendable {
    /// The broker epoch under which all directories were last used, or `.none` if they disagree. In that case a
    /// directory is new or was restored, and acknowledged records may be missing.
    package private(set) var epoch = BrokerEpoch.none
    /// The incarnation ID of a process that exited before it stored the result of its registration, if any.
    package private(set) var pendingIncarnationID: UUID?

    /// True if every log directory shows that the previous process shut down cleanly. A volume snapshot of a running
    /// broker does not.
    package var isCleanShutdown = false

    /// True if a log directory was last used on another host, at another path or with other listeners.
    package var isRelocated = false

    /// Creates the value for a broker that has no known previous registration.
    package init() {}

    /// - Parameter registrations: The stored registration of each directory, or nil for a directory without one.
    package init(_ registrations: [StoredRegistration?]) {
        let epochs = Set(registrations.map { $0?.epoch ?? .none })
        if let only = epochs.first, epochs.count == 1 { epoch = only }
        // Use the incarnation ID only if all directories agree. Otherwise it may be outdated.
        if Set(registrations).count == 1 {
            pendingIncarnationID = registrations.first??.pendingIncarnationID
        }
    }

    /// Discards the previous registration because durable data was lost and earlier acknowledgements no longer hold.
    package mutating func markDataLost() {
        (epoch, pendingIncarnationID, isCleanShutdown) = (.none, nil, false)
    }
}
