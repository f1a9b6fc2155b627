package import Model
internal import TextFormats

/// Formatting and parsing of UTC timestamps, in the formats of Kafka's tools.
package enum TimestampFormat {
    /// Formats a time such as `2026-11-21 10:15:30:123`.
    package static func render(_ time: Timestamp) -> String {
        let civil = CivilTime(time)
        let date = civil.date
        func two(_ number: Int64) -> String { number < 10 ? "0\(number)" : "\(number)" }
        let fraction = civil.millisecond
        let padding = fraction < 10 ? "00" : fraction < 100 ? "0" : ""
        return "\(date.year)-\(two(date.month))-\(two(date.day)) "
            + "\(civil.clockText):\(padding)\(fraction)"
    }

    /// Formats a time to the minute, such as `2026-11-21T10:15`.
    package static func minute(_ time: Timestamp) -> String {
        let words = render(time).split(separator: " ")
        return "\(words[0])T\(words[1].prefix(5))"
    }

    /// Parses `YYYY-MM-DDThh:mm:ss` with an optional `.sss` and an optional zone (`Z`, `+01:00` or `+0100`). The
    /// default zone is UTC. Returns nil for invalid input.
    package static func parse(_ text: String) -> Timestamp? {
        guard let split = text.firstIndex(of: "T") else { return nil }
        let date = text[..<split].split(separator: "-", omittingEmptySubsequences: false)
        var rest = text[text.index(after: split)...]
        var offset: Int64 = 0
        if rest.last == "Z" {
            rest.removeLast()
        } else if let sign = rest.lastIndex(where: { $0 == "+" || $0 == "-" }) {
            let digits = rest[rest.index(after: sign)...].filter { $0 != ":" }
            guard let minutes = zone(digits) else { return nil }
            offset = rest[sign] == "-" ? -minutes : minutes
            rest = rest[..<sign]
        }
        let time = rest.split(separator: ":", omittingEmptySubsequences: false)
        guard date.count == 3, time.count == 3 else { return nil }
        let second = time[2].split(separator: ".", omittingEmptySubsequences: false)
        guard second.count <= 2, second.count == 1 || second[1].count == 3 else { return nil }
        let words = date + [time[0], time[1]] + second
        var numbers: [Int64] = []
        for word in words {
            guard word.count <= 4, let number = Int64(word), number >= 0 else { return nil }
            numbers.append(number)
        }
        guard (1...12).contains(numbers[1]), (1...31).contains(numbers[2]), numbers[3] < 24,
            numbers[4] < 60, numbers[5] < 60
        else { return nil }
        let days = CivilDate(year: numbers[0], month: numbers[1], day: numbers[2]).daysSince1970
        let minutes = numbers[3] * 60 + numbers[4] - offset
        let fraction = numbers.count > 6 ? numbers[6] : 0
        return Timestamp(days * 86_400_000 + minutes * 60_000 + numbers[5] * 1_000 + fraction)
    }

    /// Converts a zone offset of the form `hh` or `hhmm` to minutes.
    private static func zone(_ digits: String) -> Int64? {
        guard digits.count == 2 || digits.count == 4, let number = Int64(digits), number >= 0 else {
            return nil
        }
        return digits.count == 2 ? number * 60 : number / 100 * 60 + number % 100
    }
}
