import Testing

@testable import Platform

@Suite("LogWriter")
struct LogWriterTests {
    @Test func `the log writer drops and counts the oldest lines while its output is blocked`()
        throws
    {
        let written = BlockingTestQueue<String>()
        let permits = BlockingTestQueue<Void>()
        let dropped = BlockingTestQueue<Void>()
        let writer = try LogWriter(
            bytesMax: 4,
            output: { line in
                written.put(line)
                #expect(throws: Never.self) { try permits.take() }
            },
            lineDropped: { dropped.put(()) }, gapLine: { "dropped \($0)" })
        writer.write("first")
        #expect(try written.take() == "first\n")
        for number in 10..<15 { writer.write("\(number)") }
        #expect(try dropped.take(3).count == 3)
        for _ in 0..<4 { permits.put(()) }
        #expect(try written.take(3) == ["dropped 3\n", "13\n", "14\n"])
    }
}
