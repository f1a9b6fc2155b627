import Model
import Testing

@testable import HTTP

@Suite("LoginThrottle")
struct LoginThrottleTests {
    @Test func `failed logins are limited for a user, for an address and for both together`() {
        func admitted(_ attempt: (Int) -> (user: String, address: String)) -> Int {
            var throttle = LoginThrottle()
            return (0..<200).map(attempt).count { throttle.admits($0.user, from: $0.address) }
        }
        let counts = [
            admitted { _ in ("ann", "a") }, admitted { ("ann", "\($0)") },
            admitted { ("\($0)", "a") },
        ]
        #expect(counts == [10, 30, 100])
    }

    @Test func `a full login table admits only known browsers until its entries expire`() {
        var throttle = LoginThrottle()
        let device = throttle.deviceToken(of: "ann", fresh: "token")
        for number in 0..<LoginThrottle.entriesMax {
            _ = throttle.admits("\(number)", from: "\(number)")
        }
        let results = [
            throttle.admits("ann", from: "new"),
            throttle.admits("bob", from: "new", device: device),
            throttle.admits("ann", from: "new", device: device),
            throttle.admits("bob", from: "new", at: .zero + LoginThrottle.window),
        ]
        #expect(results == [false, false, true, true])
    }

    @Test func `failed logins with a revoked device token do not count against the new token`() {
        var throttle = LoginThrottle()
        let revoked = throttle.deviceToken(of: "ann", fresh: "old")
        throttle.revokeDeviceToken(of: "ann")
        let current = throttle.deviceToken(of: "ann", fresh: "new")
        while throttle.admits("ann", from: "proxy", device: revoked) {}
        let isAdmitted = throttle.admits("ann", from: "proxy", device: current)
        #expect(isAdmitted)
    }
}

extension LoginThrottle {
    /// Counts a failed login, and returns false if the throttle rejects it.
    fileprivate mutating func admits(
        _ user: String, from address: String, device: String? = nil, at now: Instant = .zero
    ) -> Bool {
        begin(
            counters(for: Attempt(user: Identifier(user), address: address, deviceToken: device)),
            now: now) == nil
    }
}
