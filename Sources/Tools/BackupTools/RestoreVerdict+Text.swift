internal import BackupCore
internal import Diagnostics
internal import Model
internal import TextFormats
internal import ToolKit

extension RestoreVerdict {
    /// The text that every command prints for this verdict.
    var lines: [String] {
        let rows = topics.map { [$0.name.text, String($0.partitionCount), String($0.offsetCount)] }
        let lost = losses.map {
            "Warning: \($0.sentence) This point lacks records that --time \($0.before.iso8601) has."
        }
        return TextTable.fitted([["TOPIC", "PARTITIONS", "OFFSETS"]] + rows) + lost
            + warnings.map { "Warning: \($0)" }
    }

    /// Prints the verdict, and throws unless `--accept-loss` matches every topic that has lost records.
    func printAndRequireAcceptance(_ arguments: Arguments, _ output: ToolOutput)
        throws(ToolFailure)
    {
        for line in lines { output.line(line) }
        output.flush()
        var accepted: TopicPattern?
        if let text = arguments.value(BackupAccess.acceptLossFlag.name) {
            accepted = try TopicPattern(text)
        }
        // The unlisted losses have an empty topic name, which the pattern `.*` matches.
        let names = Set(losses.map(\.topic.text)).sorted()
        let rejected = names.filter { accepted?.matches($0) != true }
        guard !rejected.isEmpty else { return }
        let list = rejected.map { $0.isEmpty ? "unlisted topics" : $0 }.joined(separator: ", ")
        let pattern = names.contains("") ? ".*" : names.joined(separator: "|")
        throw .failed(
            "Nothing was restored, because this point lacks records of \(list) that an earlier point "
                + "has. Pass an earlier --time, or accept the loss with --accept-loss '\(pattern)'."
        )
    }
}

extension BackupTimeline.Event {
    var sentence: String {
        let period = "between \(before.iso8601) and \(after.iso8601)"
        let size = counted(offsetCount, "offset")
        return switch kind {
        case .added: "\(topic) was added \(period)."
        case .removed: "\(topic) was deleted or excluded \(period), when it had \(size)."
        case .recreated: "\(topic) was deleted and created again \(period), when it had \(size)."
        case .rewound:
            "\(topic) returned to an earlier state \(period), in partitions that had \(size)."
        case .unlistedLosses: "More topics, which had \(size), were deleted or rewound \(period)."
        case .outage: "The backup took no point \(period)."
        case .clockSetBack:
            "The clock of the backup was set back from \(before.iso8601) to \(after.iso8601)."
        case .timelineStarted: "The backup did not record events before \(before.iso8601)."
        }
    }

    var json: JSONValue {
        let name: String? = topic.text.isEmpty ? nil : topic.text
        return [
            "event": kind.rawValue, "topic": name, "from": before.iso8601, "to": after.iso8601,
            "offsets": offsetCount,
        ]
    }
}

extension TextTable {
    /// Formats rows of equal length as a table whose columns are as wide as their content.
    static func fitted(_ rows: [[String]]) -> [String] {
        let widths = rows[0].indices.dropLast().map { column in
            width(rows.map { $0[column] }, least: 7) + 1
        }
        return lines(rows, widths: widths)
    }
}
