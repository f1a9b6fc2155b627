public import Model

/// Limits password guessing, by client address and by user name. It performs no I/O.
///
/// An attempt counts as a failure from its start until it is withdrawn, so concurrent attempts gain nothing. A browser
/// that has logged in before presents a device token and has a limit of its own. Other clients therefore cannot lock it
/// out, even behind the same proxy (OWASP, "Slow Down Online Guessing Attacks with Device Cookies"). A client of an API
/// has no cookies, so an address from which a user has logged in takes the place of the device token.
public struct LoginThrottle: Sendable {
    /// The origin of a login attempt.
    public struct Attempt: Sendable {
        /// The user whose password is tried, or nil for a token or a certificate.
        let user: Identifier?
        let address: String
        let deviceToken: String?

        public init(user: Identifier?, address: String, deviceToken: String? = nil) {
            (self.user, self.address, self.deviceToken) = (user, address, deviceToken)
        }
    }

    /// A count of recent failures.
    public enum Counter: Hashable, Sendable {
        case userAtAddress(Identifier?, String)
        case user(Identifier)
        case address(String)
        case device(of: Identifier)
        /// The failures of a user at an address from which the user has logged in before.
        case knownAddress(of: Identifier, String)

        /// The limits grow, so that one address cannot lock a user out, nor one user an address.
        var failuresMax: Int {
            switch self {
            case .userAtAddress, .device, .knownAddress: 10
            case .user: 30
            case .address: 100
            }
        }

        var isOfKnownClient: Bool {
            switch self {
            case .device, .knownAddress: true
            case .userAtAddress, .user, .address: false
            }
        }
    }

    static let window = Duration.minutes(1)
    /// The maximum number of counters, of device tokens and of known addresses. Without a free counter, only known
    /// clients may log in.
    static let entriesMax = 10_000

    private var failures: [Counter: (count: Int, until: Instant)] = [:]
    /// The user of each device token. All browsers of one user share a token.
    private var devices: [String: Identifier] = [:]
    private var knownAddresses: Set<Counter> = []

    public init() {}

    /// Returns the counters that apply to an attempt.
    public func counters(for attempt: Attempt) -> [Counter] {
        if let owner = attempt.deviceToken.flatMap({ devices[$0] }), owner == attempt.user ?? owner
        {
            return [.device(of: owner)]
        }
        if let user = attempt.user,
            knownAddresses.contains(.knownAddress(of: user, attempt.address))
        {
            return [.knownAddress(of: user, attempt.address)]
        }
        return [.userAtAddress(attempt.user, attempt.address), .address(attempt.address)]
            + (attempt.user.map { [.user($0)] } ?? [])
    }

    /// Counts an attempt. If a limit has been reached, returns the time until the next attempt is allowed.
    public mutating func begin(_ counters: [Counter], now: Instant) -> Duration? {
        if failures.count >= Self.entriesMax { failures = failures.filter { $0.value.until > now } }
        for counter in counters {
            if let entry = failures[counter], entry.until <= now { failures[counter] = nil }
            if let entry = failures[counter] {
                if entry.count >= counter.failuresMax { return entry.until - now }
            } else if failures.count >= Self.entriesMax {
                guard counter.isOfKnownClient else { return Self.window }
            }
        }
        for counter in counters { failures[counter, default: (0, now + Self.window)].count += 1 }
        return nil
    }

    /// Withdraws the failure that `begin` has counted.
    public mutating func withdraw(_ counters: [Counter]) {
        for counter in counters {
            guard let entry = failures[counter] else { continue }
            failures[counter] = entry.count > 1 ? (entry.count - 1, entry.until) : nil
        }
    }

    /// Gives an address from which a user has logged in a limit of its own for that user.
    mutating func rememberAddress(_ address: String, of user: Identifier) {
        let counter = Counter.knownAddress(of: user, address)
        guard !knownAddresses.contains(counter) else { return }
        if knownAddresses.count >= Self.entriesMax { knownAddresses = [] }
        knownAddresses.insert(counter)
    }

    /// Discards a user's device token, so that a former holder of the password cannot use up its limit.
    public mutating func revokeDeviceToken(of user: Identifier) {
        devices = devices.filter { $0.value != user }
    }

    /// Returns the device token of a user who has logged in. If the user has none, `fresh` becomes the token.
    public mutating func deviceToken(of user: Identifier, fresh: String) -> String {
        if let known = devices.first(where: { $0.value == user }) { return known.key }
        if devices.count >= Self.entriesMax { devices = [:] }
        devices[fresh] = user
        return fresh
    }
}
