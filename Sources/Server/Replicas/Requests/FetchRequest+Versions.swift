internal import WireMessages

extension FetchRequest {
    /// The Fetch versions that a follower sends. All have topic IDs and broker epochs (KIP-903), and v18 adds the high
    /// watermark (KIP-1166).
    static let followerVersions: ClosedRange<Int16> = 15...18
}
