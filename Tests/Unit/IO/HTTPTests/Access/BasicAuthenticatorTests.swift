import Bytes
import HTTP
import Model
import Ports
import Telemetry
import Testing

@Suite("BasicAuthenticator")
final class BasicAuthenticatorTests {
    private let authenticator = BasicAuthenticator(
        realm: "Test",
        audit: AuditLog(
            Logging(clock: { Timestamp(0) }, sink: { _ in }).log("test"), service: "test"))
    /// The verifications that have started. Calling an element completes the verification.
    private var verifications: [() -> Void] = []
    private var statuses: [Int] = []

    /// Starts a request of the user `ann`, whose password is `right`.
    private func send(_ password: String, from address: String = "a", at now: Instant = .zero)
        throws
    {
        let header = HTTPHeaderField(
            "Authorization", "Basic " + SharedBytes(utf8: "ann:\(password)").base64)
        let request = try #require(
            HTTPRequest(method: "GET", target: "/", headers: [header], peer: address))
        authenticator.authenticate(
            request, now: now,
            verify: { (credentials, done: @escaping (BasicAuthenticator.Verdict<Int>) -> Void) in
                verifications.append {
                    done(credentials.password == "right" ? .accepted(200) : .rejected)
                }
            },
            then: { [self] result in
                switch result {
                case .success(let login): statuses.append(login.session)
                case .failure(let rejection): statuses.append(rejection.status)
                }
            })
    }

    /// Completes all verifications, and returns the statuses since the previous call.
    private func complete() -> [Int] {
        for verification in exchange(&verifications, with: []) { verification() }
        return exchange(&statuses, with: [])
    }

    @Test func `concurrent guesses are limited before any verification has ended`() throws {
        for guess in 0..<50 { try send("\(guess)") }
        #expect(complete().count { $0 == 401 } == 10)
    }

    @Test func `the correct password is rejected too until the window has passed`() throws {
        for guess in 0..<10 { try send("\(guess)") }
        _ = complete()
        try send("right")
        try send("right", at: .zero + .minutes(1))
        #expect(complete() == [429, 200])
    }

    @Test func `many clients can log in at once with the same correct password`() throws {
        for number in 0..<200 { try send("right", from: "\(number % 50)") }
        #expect(complete() == Array(repeating: 200, count: 200))
    }

    @Test func `guesses from other addresses do not lock out a client that has logged in`() throws {
        try send("right", from: "known")
        _ = complete()
        for guess in 0..<100 { try send("\(guess)", from: "\(guess)") }
        _ = complete()
        try send("right", from: "new")
        try send("right", from: "known")
        #expect(complete() == [429, 200])
    }
}
