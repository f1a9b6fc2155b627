import Model
import Testing

@testable import LogStorage

@Suite("Compaction compared with a model")
struct CompactionModelTests {
    /// Each round has a clean section and a dirty section of 9,000 offsets. The smallest map has bits for only 6,144
    /// of these offsets, and the larger map has to grow.
    @Test(arguments: [(mapBytes: 0, keys: 800), (mapBytes: 1 << 20, keys: 5_000)])
    func `compaction retains exactly the latest record of each key`(mapBytes: Int, keys: Int) throws
    {
        var (test, random) = (try TestLog(), PRNG(seed: 1))
        var rules = CleanerConfig()
        rules.minCleanableRatio = 0
        var latest: [String: KeyValue] = [:]
        for round in 0..<2 {
            for _ in 0..<60 {
                let first = test.log.logEndOffset
                let records = (0..<150).map {
                    KeyValue(
                        offset: first + Int64($0), key: "k\(random.nextInt(keys))",
                        value: "\(round)")
                }
                try test.append(records.map { ($0.key, $0.value) })
                for record in records { latest[record.key] = record }
            }
            try test.close()
            try test.clean(rules, bytes: mapBytes)
            let retained = try test.contents().filter { $0.key != "last" }
            #expect((retained == latest.values.sorted { $0.offset < $1.offset }) as Bool)
        }
    }
}
