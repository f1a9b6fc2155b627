import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

/// Without ``OperatorResult``, the compiler cannot type-check these chains, and this file fails to compile.
@Suite struct LongChainTests {
    private let builder = StreamsBuilder()

    private func lastOutput(for value: Int64) throws -> Int64? {
        let driver = try TopologyTestDriver(builder.build())
        try driver.input("in", key: .string, value: .int64).pipe(key: "a", value: value)
        return try driver.output("out", key: .string, value: .int64).readRecords().last?.value
    }

    @Test func `a chain of 30 operators with inline arithmetic compiles without type annotations`()
        throws
    {
        let rates = builder.table("in", key: .string, value: .int64)
        rates.toStream()
            .mapValues { try $0.requireNonNull() * 2 + 1 }
            .filter { ($1 ?? 0) % 2 == 1 }
            .map { ($0, ($1 ?? 0) - 7) }
            .mapValues { $0.map { $0 * 3 + 2 } }
            .filterNot { ($1 ?? 0) * 2 + 1 < 0 }
            .flatMapValues { [($0 ?? 0) + 1, ($0 ?? 0) * -1] }
            .filter { _, value in if let value { value * 2 > 0 } else { false } }
            .mapValues { Double($0 ?? 0) / 2 + 0.5 }
            .mapValuesWithKey { Int64(($1 ?? 0) * 2) - 1 }
            .peek { #expect(($1 ?? 0) + 1 == 46) }
            .flatMap { [($0, ($1 ?? 0) + 5)] }
            .selectKey { ($1 ?? 0) % 10 + 1 }
            .groupBy { key, _ in (key ?? 0) * 2 + 1 }
            .reduce { $0 + $1 * 2 }
            .mapValues { $0 * 2 + 1 }
            .filter { $0 + $1 > 100 }
            .mapValuesWithKey { $1 - $0 * 2 }
            .groupBy { ($0 % 2 + 1, $1 + 5) }
            .reduce(add: { $0 + $1 }, subtract: { $0 - $1 })
            .toStream()
            .selectKey { _, _ in "a" }
            .join(table: rates) { $1 * $2 + 1 }
            .leftJoin(table: rates) { $1 - ($2 ?? 0) * 100 }
            .groupByKey()
            .windowed(by: .tumbling(.seconds(60 * 5)))
            .aggregate(from: 0.5) { $2 + Double($1 ?? 0) * 1.5 }
            .toStream()
            .map { ($0?.key, Int64($1 ?? 0) * 2 + 1) }
            .to("out")
        #expect(try lastOutput(for: 10) == 5)
    }
}
