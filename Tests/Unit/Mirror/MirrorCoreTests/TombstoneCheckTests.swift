import Bytes
import MirrorCore
import Model
import Records
import TestSupport
import Testing

struct TombstoneCheckTests {
    /// Returns one batch for each word. A lowercase letter is a value with that key, an uppercase letter is a
    /// tombstone, and `-` is a record that compaction has removed.
    private func log(_ text: String) throws -> [RecordBatchView] {
        var offset = Offset.zero
        return try text.split(separator: " ").compactMap { word in
            defer { offset = offset + Int64(word.count) }
            let removed = word.prefix { $0 == "-" }.count
            guard removed < word.count else { return nil }
            var options = RecordBatchBuilder.Options()
            options.baseOffset = offset + Int64(removed)
            var builder = RecordBatchBuilder(options)
            for letter in word.dropFirst(removed) {
                builder.append(
                    timestamp: 1, key: SharedBytes(utf8: letter.lowercased()),
                    value: letter.isUppercase ? nil : SharedBytes(utf8: "v"))
            }
            return try RecordBatchView(builder.finish())
        }
    }

    /// Runs a check of the records below `checkedEnd`, with one local batch in each step.
    private func verdict(
        local: String, source: String, below checkedEnd: Offset, keysMax: Int = 10
    ) throws -> TombstoneCheck.Verdict {
        let (local, source) = (try log(local), try log(source))
        let end = source.last?.nextOffset ?? .zero
        var check = TombstoneCheck(below: checkedEnd, keysMax: keysMax)
        for _ in 0..<100 {
            guard let batch = local.first(where: { $0.nextOffset > check.position }) else { break }
            try check.compare([batch], with: source, upTo: batch.nextOffset, highWatermark: end)
            let verdict = check.conclude()
            if verdict != .pending { return verdict }
        }
        return .pending
    }

    @Test(arguments: [
        // The source has replaced a value, has kept a tombstone, or has removed a tombstone that was copied.
        ("a b - a", "- b - a", TombstoneCheck.Verdict.passed),
        ("a b - A", "- b - A", .passed),
        ("a A - b", "- - - b", .passed),
        // The record that replaces a value can follow the checked records.
        ("a b - c a", "- b - c a", .passed),
        ("a b - c", "- b - c", .missed(0)),
        ("ab - c", "-b - c", .missed(0)),
        ("a a - c", "- - - c", .missed(1)),
        // The copy does not have the source's last record yet.
        ("a b - c", "- b - c a", .pending),
    ])
    func `a value that the source lacks needs a later local record with the same key`(
        local: String, source: String, expected: TombstoneCheck.Verdict
    ) throws {
        #expect(try verdict(local: local, source: source, below: 4) == expected)
    }

    @Test(arguments: [("abc - abc", TombstoneCheck.Verdict.passed), ("abc - abd", .missed(2))])
    func `a check with more removed keys than its limit takes further passes`(
        local: String, expected: TombstoneCheck.Verdict
    ) throws {
        let source = "---" + local.dropFirst(3)
        #expect(try verdict(local: local, source: source, below: 7, keysMax: 1) == expected)
    }

    @Test func `records below the source's log start offset need no tombstone`() throws {
        var check = TombstoneCheck(below: 3)
        try check.compare(log("a"), with: log("- - b"), upTo: 1, highWatermark: 3)
        check.skip(to: 3)
        #expect(check.conclude() == .passed)
    }
}
