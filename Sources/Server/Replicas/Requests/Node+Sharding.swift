package import Model
internal import Ports
package import ServerCore

extension Node {
    /// Groups the per-partition entries of a request by the shard that owns the partition. Shards without entries are
    /// omitted.
    package func byShard<Part>(
        _ parts: [Part], _ key: (Part) -> PartitionKey
    ) -> [(shard: Int, parts: [Part])] {
        guard let owner = parts.first.map({ shardIndex(of: key($0)) }) else { return [] }
        // Most requests concern a single shard and need no allocation per shard.
        if parts.allSatisfy({ shardIndex(of: key($0)) == owner }) { return [(owner, parts)] }
        var lists = [[Part]](repeating: [], count: world.dataLoops.count)
        for part in parts { lists[shardIndex(of: key(part))].append(part) }
        return lists.enumerated().filter { !$0.element.isEmpty }
            .map { (shard: $0.offset, parts: $0.element) }
    }
}
