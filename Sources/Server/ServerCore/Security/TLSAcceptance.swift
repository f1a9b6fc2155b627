private import Synchronization

/// Tracks whether a listener's current certificate and truststore are known to work. Thread-safe.
///
/// One successful connection from a producer or a consumer shows that they work. After that connection, the node
/// normally treats a failed TLS handshake as a problem of the client.
package final class TLSAcceptance: Sendable {
    private let state = Mutex((generation: 0, isAccepted: false))

    /// The number of times that the listener has reloaded its TLS settings.
    package var generation: Int { state.withLock { $0.generation } }

    /// True if a producer or a consumer has connected with the listener's current TLS settings. Reloading the settings
    /// resets the value to false.
    package var isAccepted: Bool { state.withLock { $0.isAccepted } }

    /// Records that a producer or a consumer has connected to the listener. The connection is ignored if the listener
    /// has reloaded its TLS settings since accepting it, because the connection then does not show that the current
    /// settings work.
    ///
    /// - Parameter generation: The value of the `generation` property at the time when the listener accepted the
    ///   connection.
    package func recordClient(of generation: Int) {
        state.withLock { if $0.generation == generation { $0.isAccepted = true } }
    }

    func settingsReloaded() { state.withLock { $0 = ($0.generation + 1, false) } }
}
