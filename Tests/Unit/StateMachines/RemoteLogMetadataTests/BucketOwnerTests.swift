import Model
import RemoteLogMetadata
import Testing

@Suite struct BucketOwnerTests {
    private let owner = BucketOwner(
        parsing: "cluster\naddress=a:1\naddress=b:1\ntoken=t2\noffset=70\ntime=1000000\nfuture=1\n")

    @Test func `a broker needs the owner's cluster ID, an owner's address and the owner's token`() {
        let cases: [(String, String, [String], BucketOwner.Denial?)] = [
            ("cluster", "b:1", ["t1", "t2", "t3"], nil), ("other", "b:1", ["t2"], .otherCluster),
            ("cluster", "b:2", ["t2"], .otherAddresses),
            ("cluster", "b:1", ["t1"], .outdatedMetadata),
            ("cluster", "b:1", [], .outdatedMetadata),
        ]
        for (id, address, tokens, denial) in cases {
            #expect(owner.denial(clusterID: id, address: address, tokens: tokens) == denial)
        }
        #expect(BucketOwner(parsing: owner.text) == owner)
    }

    @Test
    func
        `an object with only a cluster ID accepts that cluster, and an empty object accepts no cluster`()
    {
        for (text, denial) in [("cluster\n", nil), ("", BucketOwner.Denial.otherCluster)] {
            #expect(
                BucketOwner(parsing: text).denial(clusterID: "cluster", address: "a:1", tokens: [])
                    == denial)
        }
    }

    @Test
    func `the token is renewed after a config change, after five minutes and after a clock jump`() {
        let cases: [(change: Int64, now: Int64, isDue: Bool)] = [
            (70, 1_299_999, false), (71, 1_000_000, true), (70, 1_300_000, true),
            (70, 700_000, true),
        ]
        for (change, now, isDue) in cases {
            #expect(owner.needsRenewal(changeOffset: Offset(change), now: Timestamp(now)) == isDue)
        }
    }

    @Test func `a broker is confirmed by its location or by another confirmed broker`() {
        var confirmed = owner
        confirmed.confirm([BrokerID(1): "i1", BrokerID(2): "i2"], by: BrokerID(1), at: "boot/1/7")
        #expect(BucketOwner(parsing: confirmed.text) == confirmed)
        let cases: [(incarnation: String, location: String, isConfirmed: Bool)] = [
            ("restarted", "boot/1/7", true), ("i2", "another-boot/1/7", true),
            ("copy", "boot/1/8", false), ("copy", "another-boot/1/7", false),
        ]
        for (incarnation, location, isConfirmed) in cases {
            let broker = BucketOwner.BrokerIdentity(incarnation: incarnation, location: location)
            #expect(confirmed.confirms(broker) == isConfirmed)
            #expect(owner.confirms(broker), "an object without locations confirms every broker")
        }
    }

    @Test func `a former location and the location of a removed broker confirm no broker`() {
        var confirmed = owner
        let both = [BrokerID(1): "i1", BrokerID(2): "i2"]
        confirmed.confirm(both, by: BrokerID(1), at: "former")
        confirmed.confirm(both, by: BrokerID(2), at: "removed")
        confirmed.confirm([BrokerID(1): "i3"], by: BrokerID(1), at: "current")
        let results = ["former", "removed", "current"].map {
            confirmed.confirms(BucketOwner.BrokerIdentity(incarnation: "i2", location: $0))
        }
        #expect(results == [false, false, true])
    }

    @Test func `a confirmed broker rejects a claim, and a take-over removes the former brokers`() {
        let former = BucketOwner.BrokerIdentity(incarnation: "i1", location: "former")
        var claimed = owner
        claimed.claim = "c"
        #expect(BucketOwner(parsing: claimed.text) == claimed)
        claimed.confirm([BrokerID(1): "i1"], by: BrokerID(1), at: "former")
        #expect(claimed.claim == nil && claimed.lists(former))
        let next = claimed.takenOver(byBrokersAt: ["c:1"])
        #expect(!next.lists(former) && next.addresses == ["c:1"] && next.token == owner.token)
    }

    /// Returns the step after reading these claims, one per `interval`.
    private func step(after claims: [String?], interval: Duration) -> OwnershipClaim.Step? {
        var claim = OwnershipClaim()
        return claims.enumerated().map { index, id in
            claim.ownerObjectRead(claim: id, at: Instant.zero + interval * index)
        }.last
    }

    @Test func `a claim succeeds only after ten reads and 15 seconds without a rejection`() {
        let nine = [String?](repeating: "a", count: 9)
        #expect(step(after: nine + ["a"], interval: .seconds(30)) == .takeOver)
        #expect(step(after: nine, interval: .seconds(30)) == .wait)
        #expect(step(after: nine + ["a"], interval: .seconds(1)) == .wait)
        #expect(step(after: nine + [nil], interval: .seconds(30)) == .write)
        #expect(step(after: nine + ["b"], interval: .seconds(30)) == .wait)
    }

    @Test func `the newest tokens and the token in the store are never obsolete`() {
        let tokens = (1...32).map { "t\($0)" }
        #expect(owner.obsoleteTokens(among: tokens.dropLast()).isEmpty)
        #expect(owner.obsoleteTokens(among: tokens) == tokens.prefix(16).filter { $0 != "t2" })
    }
}
