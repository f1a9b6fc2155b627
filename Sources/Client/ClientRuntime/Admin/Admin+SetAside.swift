internal import Bytes
package import ClientModel
package import Model
internal import Wire
internal import WireMessages

/// A broker's summary of its set-aside entries that have the same impact. Only Martlet brokers return it.
package struct SetAsideSummary: Hashable, Sendable {
    /// The private tagged field of DescribeLogDirs that carries the summaries (decision 0145).
    fileprivate static let tag: UInt32 = 0x4d4c + 20

    /// `committed`, `possibly-committed` or `no-loss`.
    package let impact: String
    package let entries: Int
    package let bytes: Int64
    /// The partitions, offsets and reasons of the oldest entries.
    package let examples: String

    /// Parses one line of the tagged field. Returns nil if the line has another format.
    package init?(line: Substring) {
        let parts = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard parts.count >= 4, let entries = Int(parts[1]), let bytes = Int64(parts[2]) else {
            return nil
        }
        (impact, self.entries, self.bytes, examples) = (
            String(parts[0]), entries, bytes, String(parts[3])
        )
    }
}

extension Admin {
    /// Returns the summaries of the records that a broker has set aside. The result is empty for a Kafka broker.
    package func describeSetAsideRecords(of broker: BrokerID) async throws(ClientError)
        -> [SetAsideSummary]
    {
        try await retrying("describing set-aside records") {
            remaining throws(ClientError) -> [SetAsideSummary] in
            var request = DescribeLogDirsRequest()
            request.topics = []
            request.unknownTaggedFields = [RawTaggedField(tag: SetAsideSummary.tag, data: .empty)]
            let response = try await send(request, to: .node(broker), within: remaining).message
            try response.errorCode.check()
            let text = response.unknownTaggedFields.first { $0.tag == SetAsideSummary.tag }?.data
                .utf8
            return (text ?? "").split(separator: "\n").compactMap { SetAsideSummary(line: $0) }
        }
    }
}
