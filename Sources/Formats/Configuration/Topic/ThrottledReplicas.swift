/// The replicas of a topic that a replication throttle applies to (KIP-73): none, all, or `partition:broker` pairs.
public struct ThrottledReplicas: Hashable, Sendable {
    private struct Replica: Hashable {
        let partition: Int32
        let broker: Int32
    }

    private let isAll: Bool
    private let pairs: Set<Replica>

    public static let none = ThrottledReplicas("")

    /// Parses `*`, an empty string, or a list such as `0:1,1:2`. Malformed entries are ignored.
    public init(_ text: String) {
        isAll = SettingKind.entries(text).contains("*")
        var pairs: Set<Replica> = []
        for entry in SettingKind.entries(text) {
            let words = entry.split(separator: ":")
            guard words.count == 2, let partition = Int32(words[0]), let broker = Int32(words[1])
            else { continue }
            pairs.insert(Replica(partition: partition, broker: broker))
        }
        self.pairs = pairs
    }

    public func contains(partition: Int32, broker: Int32) -> Bool {
        isAll || pairs.contains(Replica(partition: partition, broker: broker))
    }
}
