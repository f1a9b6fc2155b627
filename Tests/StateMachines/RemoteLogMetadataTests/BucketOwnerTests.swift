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

    @Test
    func `only a cluster that shares the token from before the owner's start may be the original`()
    {
        var renewed = owner
        // The first renewal follows a start at offset 80. The second renewal is periodic.
        for (token, offset) in [("t3", Offset(85)), ("t4", Offset(90))] {
            renewed.renew(
                token: token, issuedAt: offset, startOffset: Offset(80), now: Timestamp(0))
        }
        renewed.isDisputed = true
        #expect(BucketOwner(parsing: renewed.text) == renewed)
        let cases: [(tokens: [String], mayBeOriginal: Bool)] = [
            (["t1", "t2"], true), (["t2", "other"], true), (["t1"], false), (["t2", "t3"], false),
        ]
        for (tokens, mayBeOriginal) in cases {
            #expect(renewed.mayBeCopy(ofClusterWith: tokens) == mayBeOriginal)
        }
    }

    @Test
    func
        `a cluster without tokens may be the original of an owner that has issued the first token`()
    {
        var first = BucketOwner(clusterID: "cluster")
        first.renew(token: "t0", issuedAt: Offset(5), startOffset: Offset(1), now: Timestamp(0))
        let parsed = BucketOwner(parsing: first.text)
        let results = [[], ["t0"], (1...16).map { "t\($0)" }].map(parsed.mayBeCopy)
        #expect(results == [true, false, false])
    }

    @Test func `the newest tokens and the token in the store are never obsolete`() {
        let tokens = (1...32).map { "t\($0)" }
        #expect(owner.obsoleteTokens(among: tokens.dropLast()).isEmpty)
        #expect(owner.obsoleteTokens(among: tokens) == tokens.prefix(16).filter { $0 != "t2" })
    }
}
