import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Delegation tokens")
struct TokenTests {
    private static let hour: Int64 = 3_600_000

    /// Creates a cluster whose tokens expire after one hour without renewal, and after five hours at most.
    private func cluster(
        secret: String? = "secret", metadataVersion: Int16 = 30
    ) -> ControllerFixture {
        var settings = [
            "delegation.token.expiry.time.ms": "\(Self.hour)",
            "delegation.token.max.lifetime.ms": "\(5 * Self.hour)",
            "delegation.token.expiry.check.interval.ms": "60000",
        ]
        settings["delegation.token.secret.key"] = secret
        return ControllerFixture(fileSettings: settings, metadataVersion: metadataVersion)
    }

    @discardableResult
    private func issue(
        _ id: Identifier, in cluster: inout ControllerFixture, for owner: Identifier = "User:ann",
        by requester: Identifier = "User:ann", renewers: [Identifier] = ["User:rob"],
        lifetime: Duration? = nil, at now: Timestamp = 1_000
    ) throws -> DelegationTokenRecord {
        let token = NewDelegationToken(
            id: id, owner: owner, requester: requester, renewers: renewers, lifetime: lifetime)
        return cluster.applyResult(try cluster.controller.createToken(token, at: now))
    }

    @Test func `a retried request returns the existing token only to the same requester`() throws {
        var cluster = cluster()
        let first = try issue("t", in: &cluster)
        #expect(try issue("t", in: &cluster, at: 2_000) == first)
        #expect(throws: ControllerError.self) { try issue("t", in: &cluster, by: "User:eve") }
    }

    @Test func `renewals extend a delegation token only up to its maximum lifetime`() throws {
        var cluster = cluster()
        let token = try issue("t", in: &cluster)
        #expect(token.issueTimestamp == 1_000)
        #expect(token.expirationTimestamp == 1_000 + Self.hour)
        #expect(token.maxTimestamp == 1_000 + 5 * Self.hour)
        var ends: [Int64] = []
        for minutes in [1, 50, 100, 150, 200, 250, 290] as [Int64] {
            let now = Timestamp(1_000 + minutes * 60_000)
            let end = try cluster.controller.renewToken("t", by: "User:rob", for: nil, at: now)
            ends.append((cluster.applyResult(end).rawValue - 1_000) / 60_000)
        }
        #expect(ends == [61, 110, 160, 210, 260, 300, 300])
    }

    @Test func `a token renewal uses the requested period even if that shortens the token's life`()
        throws
    {
        var cluster = cluster()
        try issue("t", in: &cluster, lifetime: .minutes(90))
        func renew(_ minutes: Int64) throws -> Int64 {
            let result = try cluster.controller.renewToken(
                "t", by: "User:ann", for: .minutes(minutes), at: 1_000)
            return cluster.applyResult(result).rawValue - 1_000
        }
        #expect(try renew(10) == 600_000)
        #expect(try renew(70) == Self.hour)
        let token = try #require(cluster.image.delegationToken("t"))
        #expect(token.expirationTimestamp == 1_000 + Self.hour)
        #expect(token.maxTimestamp == 5_401_000)
    }

    @Test func `the owner or a renewer can expire a delegation token`() throws {
        var cluster = cluster()
        try issue("a", in: &cluster)
        try issue("b", in: &cluster)
        let later = try cluster.controller.expireToken(
            "a", by: "User:rob", after: .minutes(200), at: 1_000)
        #expect(cluster.applyResult(later) == Timestamp(1_000 + 200 * 60_000))
        let now = try cluster.controller.expireToken("a", by: "User:ann", after: nil, at: 2_000)
        #expect(cluster.applyResult(now) == 2_000)
        #expect(cluster.image.allDelegationTokens.map(\.tokenID) == ["b"])
    }

    @Test
    func `no other principal, not even the requester, can renew or expire a delegation token`()
        throws
    {
        var cluster = cluster()
        try issue("t", in: &cluster, by: "User:admin")
        #expect(
            rejection {
                _ = try cluster.controller.renewToken("x", by: "User:ann", for: nil, at: 0)
            }
                == .delegationTokenNotFound)
        for other in ["User:admin", "User:eve", "ann"] {
            #expect(
                rejection {
                    _ = try cluster.controller.renewToken(
                        "t", by: Identifier(other), for: nil, at: 0)
                }
                    == .delegationTokenOwnerMismatch)
            #expect(
                rejection {
                    _ = try cluster.controller.expireToken(
                        "t", by: Identifier(other), after: nil, at: 0)
                }
                    == .delegationTokenOwnerMismatch)
        }
        // As in Kafka, the expiry is checked before the ownership.
        let late = Timestamp(1_001 + Self.hour)
        #expect(
            rejection {
                _ = try cluster.controller.renewToken("t", by: "User:eve", for: nil, at: late)
            }
                == .delegationTokenExpired)
    }

    @Test func `the owner can remove an expired delegation token but cannot change its expiry`()
        throws
    {
        var cluster = cluster()
        try issue("t", in: &cluster, lifetime: .seconds(30), at: 0)
        let cases: [(Identifier, Duration?, ErrorCode?)] = [
            ("User:eve", nil, .delegationTokenOwnerMismatch),
            ("User:ann", .seconds(1), .delegationTokenExpired), ("User:ann", nil, nil),
        ]
        for (principal, period, expected) in cases {
            let code = rejection {
                _ = try cluster.controller.expireToken(
                    "t", by: principal, after: period, at: 40_000)
            }
            #expect(code == expected)
        }
    }

    @Test func `an expired delegation token is removed by the next periodic scan`() throws {
        var cluster = cluster()
        try issue("short", in: &cluster, lifetime: .seconds(30), at: 0)
        try issue("long", in: &cluster, at: 0)
        #expect(try cluster.advanceTime(.seconds(59)) == [])
        #expect(cluster.image.delegationToken("short")?.isExpired(at: 30_000) == false)
        #expect(cluster.image.delegationToken("short")?.isExpired(at: 30_001) == true)
        #expect(try cluster.advanceTime(.seconds(2)) == [.tokensExpired(count: 1)])
        #expect(cluster.image.allDelegationTokens.map(\.tokenID) == ["long"])
    }

    @Test
    func `creating a delegation token requires a secret key and a supporting metadata version`()
        throws
    {
        for secret in [nil, ""] {
            var cluster = cluster(secret: secret)
            #expect(rejection { try issue("t", in: &cluster) } == .delegationTokenAuthDisabled)
        }
        var old = cluster(metadataVersion: 13)
        #expect(rejection { try issue("t", in: &old) } == .unsupportedVersion)
        var new = cluster(metadataVersion: 14)
        #expect(rejection { try issue("t", in: &new) } == nil)
    }

    @Test
    func `the controller limits the renewers per delegation token and the tokens per requester`()
        throws
    {
        var cluster = cluster()
        let many = (0..<1_000).map { "User:somebody-with-a-long-name-\($0)" }
        #expect(
            rejection { try issue("t", in: &cluster, renewers: many.map(Identifier.init)) }
                == .policyViolation)
        var token = DelegationTokenRecord(owner: "User:ann", requester: "User:ann")
        cluster.append(
            (0..<Controller.tokensOfRequesterMax).map { number in
                token.tokenID = "\(number)"
                return .delegationToken(token)
            })
        #expect(rejection { try issue("t", in: &cluster) } == .policyViolation)
        #expect(rejection { try issue("t", in: &cluster, by: "User:bob") } == nil)
    }

    @Test func `a delegation token is preserved by a metadata snapshot`() throws {
        var cluster = cluster()
        try issue("t", in: &cluster)
        var image = MetadataImage()
        for record in cluster.image.snapshot() { try image.apply(record) }
        #expect(image.delegationToken("t") == cluster.image.delegationToken("t"))
    }
}
