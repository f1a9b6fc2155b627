/// A set of small non-negative integers, which takes one bit for each integer up to its largest member.
struct BitSet: Sendable {
    private var words: [UInt64] = []

    mutating func insert(_ member: Int) {
        let index = member >> 6
        if index >= words.count { words += repeatElement(0, count: index + 1 - words.count) }
        words[index] |= 1 &<< UInt64(member & 63)
    }

    func contains(_ member: Int) -> Bool {
        member >> 6 < words.count && words[member >> 6] &>> UInt64(member & 63) & 1 == 1
    }
}
