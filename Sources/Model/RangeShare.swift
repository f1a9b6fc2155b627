/// The range assignment of the partitions of topics that are consumed together.
public enum RangeShare {
    /// Returns the sorted partition numbers for each of `takers` members. Each member gets a contiguous range, and the
    /// first members get one extra partition each. With rack awareness (KIP-881), partitions in a member's rack are
    /// assigned first.
    ///
    /// - Parameter isNear: returns true if the partition has a replica in the member's rack.
    public static func split(
        _ count: Int32, among takers: Int, isNear: (_ taker: Int, _ partition: Int32) -> Bool
    ) -> [[Int32]] {
        let (each, extra) = Int(count).quotientAndRemainder(dividingBy: takers)
        var shares = Array(repeating: [Int32](), count: takers)
        func hasRoom(_ taker: Int) -> Bool {
            shares[taker].count < each + (taker < extra ? 1 : 0)
        }
        var left: [Int32] = []
        for partition in 0..<count {
            if let taker = (0..<takers).first(where: { hasRoom($0) && isNear($0, partition) }) {
                shares[taker].append(partition)
            } else {
                left.append(partition)
            }
        }
        var taker = 0
        for partition in left {
            while !hasRoom(taker) { taker += 1 }
            shares[taker].append(partition)
        }
        return shares.map { $0.sorted() }
    }
}
