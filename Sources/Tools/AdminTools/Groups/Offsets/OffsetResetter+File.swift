internal import ClientRuntime
internal import Model
internal import ToolKit

extension OffsetResetter {
    /// Reads the reset plans of `--from-file`. Returns nil for any other reset method.
    func filePlans(
        _ groups: [Identifier]
    ) throws(ToolFailure) -> [Identifier: [TopicPartition: Offset]]? {
        guard case .file(let path) = method else { return nil }
        return try Self.plans(try host.text(ofFile: path), groups: groups)
    }

    /// Parses CSV lines of the form `topic,partition,offset` or `group,topic,partition,offset`.
    static func plans(
        _ text: String, groups: [Identifier]
    ) throws(ToolFailure) -> [Identifier: [TopicPartition: Offset]] {
        var plans: [Identifier: [TopicPartition: Offset]] = [:]
        for (index, line) in text.split(whereSeparator: \.isNewline).enumerated() {
            var cells = CSVLine.cells(String(line))
            if cells.count == 3, let only = groups.first, groups.count == 1 {
                cells.insert(only.text, at: 0)
            }
            guard cells.count == 4, let number = Int32(cells[2]), number >= 0,
                let offset = Int64(cells[3])
            else {
                throw .failed("Error: line \(index + 1) is not topic,partition,offset: \(line)")
            }
            plans[Identifier(cells[0]), default: [:]][
                TopicPartition(Identifier(cells[1]), number)] = Offset(offset)
        }
        return plans
    }
}

/// A parser for one CSV line, with support for quoted fields.
enum CSVLine {
    static func cells(_ line: String) -> [String] {
        var cells = [""]
        var isQuoted = false
        var characters = line[...]
        while let character = characters.popFirst() {
            switch character {
            case "\"" where isQuoted && characters.first == "\"":
                characters.removeFirst()
                cells[cells.count - 1].append("\"")
            case "\"": isQuoted.toggle()
            case "," where !isQuoted: cells.append("")
            default: cells[cells.count - 1].append(character)
            }
        }
        return cells
    }
}
