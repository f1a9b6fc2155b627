import Model
import Testing

@Suite("DeadlineQueue")
struct DeadlineQueueTests {
    @Test
    func `the deadline queue pops expired entries in time order, with ties in insertion order`() {
        var queue = DeadlineQueue<String>()
        for (name, at) in [("c", 30), ("a", 10), ("b", 20), ("a2", 10), ("d", 40)] {
            queue.add(name, at: Instant(nanoseconds: Int64(at)))
        }
        var out: [String] = []
        while let name = queue.pop(at: Instant(nanoseconds: 30)) { out.append(name) }
        #expect(out == ["a", "a2", "b", "c"])
        #expect(queue.next == Instant(nanoseconds: 40))
        #expect(queue.count == 1)
    }

    @Test func `the deadline queue pops random entries in the same order as a sorted list`() {
        var random = PRNG(seed: 7)
        var queue = DeadlineQueue<Int>()
        var list: [(due: Int64, number: Int)] = []
        for number in 0..<500 {
            let due = Int64(random.nextInt(100))
            queue.add(number, at: Instant(nanoseconds: due))
            list.append((due, number))
        }
        list.sort { ($0.due, $0.number) < ($1.due, $1.number) }
        var out: [Int] = []
        while let number = queue.pop(at: .distantFuture) { out.append(number) }
        #expect(out == list.map(\.number))
    }
}

@Suite("Coordinator key partitioning")
struct CoordinatorPartitionerTests {
    @Test func `a coordinator key maps to its Java hash code modulo the partition count`() {
        // "abc".hashCode() is 96354, "hello".hashCode() 99162322.
        #expect(CoordinatorPartitioner.partition(of: "abc", among: 50) == 4)
        #expect(CoordinatorPartitioner.partition(of: "hello", among: 50) == 22)
        #expect(CoordinatorPartitioner.partition(of: "", among: 50) == 0)
    }

    @Test func `a coordinator key whose hash code is Int32.min maps to partition 0`() {
        // This string's Java hash code is `Int32.min`.
        #expect(CoordinatorPartitioner.partition(of: "polygenelubricants", among: 50) == 0)
    }
}
