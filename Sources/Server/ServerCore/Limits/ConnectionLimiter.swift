internal import Configuration
public import Model
internal import Ports
internal import Synchronization
internal import Telemetry

/// The limits on the number of connections (KIP-402) and on their creation rate (KIP-612), like Kafka's
/// `ConnectionQuotas`. Safe to use from any loop.
public final class ConnectionLimiter: Sendable {
    private struct State {
        var limits: ConnectionLimits
        var total = 0
        var byAddress: [String: Int] = [:]
        var byListener: [String: Int] = [:]
        var brokerRate = SampledRate()
        var listenerRates: [String: SampledRate] = [:]
    }

    private let state: Mutex<State>
    private let windows: QuotaWindows

    /// - Parameter addresses: The addresses of the hosts in `max.connections.per.ip.overrides`.
    init(_ settings: BrokerSettings, addresses: [String: [String]] = [:]) {
        state = Mutex(State(limits: ConnectionLimits(settings, addresses: addresses)))
        windows = QuotaWindows(settings)
    }

    /// Applies new limits to new connections. Open connections stay open.
    func setLimits(_ limits: ConnectionLimits) {
        state.withLock { state in
            state.limits = limits
            state.listenerRates = state.listenerRates.filter {
                limits.creationRateByListener[$0.key] != nil
            }
        }
    }

    /// Counts a new connection towards the broker's limits and returns true, or returns false if it would exceed one.
    public func admit(_ address: String) -> Bool {
        state.withLock { state in
            let own = state.byAddress[address, default: 0]
            guard state.total < state.limits.total, own < state.limits.limit(of: address) else {
                return false
            }
            state.total += 1
            state.byAddress[address] = own + 1
            return true
        }
    }

    /// Removes an admitted connection from the broker's counts after it has closed.
    public func release(_ address: String) {
        state.withLock { state in
            state.total -= 1
            Self.decrement(address, in: &state.byAddress)
        }
    }

    /// Counts a new connection towards the listener's own limit and returns true, or returns false if it is reached.
    public func admit(toListener name: String) -> Bool {
        state.withLock { state in
            let count = state.byListener[name, default: 0]
            guard count < state.limits.totalByListener[name] ?? .max else { return false }
            state.byListener[name] = count + 1
            return true
        }
    }

    /// Removes an admitted connection from the listener's count.
    public func release(fromListener name: String) {
        state.withLock { Self.decrement(name, in: &$0.byListener) }
    }

    private static func decrement(_ key: String, in counts: inout [String: Int]) {
        let left = counts[key, default: 1] - 1
        counts[key] = left == 0 ? nil : left
    }

    /// Records an accepted connection. Returns how long the listener must wait before it accepts the next one, which is
    /// at most one quota window.
    ///
    /// - Parameter countsForBroker: Whether the broker-wide rate applies in addition to the listener's own.
    public func recordAccept(on listener: String, countsForBroker: Bool, at now: Instant)
        -> Duration
    {
        func record(in usage: inout SampledRate, rate: Int) -> Duration {
            usage.record(1, over: windows, at: now)
            return min(
                usage.throttleTime(limit: Double(rate), over: windows, at: now), windows.length)
        }
        return state.withLock { state in
            var delay = Duration.zero
            if countsForBroker, let rate = state.limits.creationRate {
                delay = record(in: &state.brokerRate, rate: rate)
            }
            if let rate = state.limits.creationRateByListener[listener] {
                delay = max(
                    delay,
                    record(in: &state.listenerRates[listener, default: SampledRate()], rate: rate))
            }
            return delay
        }
    }

    /// Resolves the hosts in `max.connections.per.ip.overrides` to addresses in the format of `Connection.peer`. Blocks
    /// while the name server responds.
    static func overrideAddresses(
        _ settings: BrokerSettings, _ transport: any Transport, _ log: Log
    ) -> [String: [String]] {
        var addresses: [String: [String]] = [:]
        for host in ConnectionLimits(settings).overrides.keys.sorted() {
            do throws(NetworkError) {
                addresses[host] = try transport.addresses(of: host)
            } catch {
                log.warn(
                    "configuration",
                    [
                        "warning": "max.connections.per.ip.overrides: Ignoring \(host), which does "
                            + "not resolve (\(error.reason)). Correct the name."
                    ])
            }
        }
        return addresses
    }
}
