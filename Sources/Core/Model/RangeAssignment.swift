/// The range assignment algorithm, which divides the partitions of co-partitioned topics among the members of a group.
public enum RangeAssignment {
    /// Returns the sorted partition numbers for each of `memberCount` members. Each member gets a contiguous range, and
    /// the first members get one extra partition each. With rack awareness (KIP-881), partitions in a member's rack are
    /// assigned first.
    ///
    /// - Parameter isInRack: returns true if the partition has a replica in the member's rack.
    public static func split(
        _ count: Int32, among memberCount: Int,
        isInRack: (_ member: Int, _ partition: Int32) -> Bool
    ) -> [[Int32]] {
        let (each, extra) = Int(count).quotientAndRemainder(dividingBy: memberCount)
        var shares = Array(repeating: [Int32](), count: memberCount)
        func hasCapacity(_ member: Int) -> Bool {
            shares[member].count < each + (member < extra ? 1 : 0)
        }
        var left: [Int32] = []
        for partition in 0..<count {
            if let member = (0..<memberCount).first(where: {
                hasCapacity($0) && isInRack($0, partition)
            }) {
                shares[member].append(partition)
            } else {
                left.append(partition)
            }
        }
        var member = 0
        for partition in left {
            while !hasCapacity(member) { member += 1 }
            shares[member].append(partition)
        }
        return shares.map { $0.sorted() }
    }
}
