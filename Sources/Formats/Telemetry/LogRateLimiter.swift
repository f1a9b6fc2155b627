internal import Model
private import Synchronization

/// A rate limiter that prevents peers from flooding the log. It allows one line per interval for each event and peer.
final class LogRateLimiter: Sendable {
    /// The minimum number of milliseconds between two lines for the same event and peer.
    static let interval: Int64 = 10_000
    /// The maximum number of tracked (event, peer) pairs. Beyond it, new peers share one entry per event.
    static let entriesMax = 1024

    enum Decision: Equatable {
        /// The rate limit allows this log line. `suppressed` is the number of lines dropped since the previous one.
        case admitted(suppressed: Int)
        case suppressed
    }

    struct SuppressionReport: Equatable {
        let level: LogLevel
        let event: String
        let peer: String
        let count: Int
    }

    private struct Key: Hashable {
        let event: String
        let peer: String
    }

    private struct Entry {
        var level: LogLevel
        var since: Timestamp
        var suppressed = 0
    }

    private let entries = Mutex<[Key: Entry]>([:])

    func admit(_ level: LogLevel, _ event: String, peer: String, at now: Timestamp) -> Decision {
        entries.withLock { entries in
            var key = Key(event: event, peer: peer)
            if entries[key] == nil, entries.count >= Self.entriesMax {
                entries = entries.filter {
                    !Self.hasIntervalElapsed($0.value, at: now) || $0.value.suppressed > 0
                }
                if entries.count >= Self.entriesMax { key = Key(event: event, peer: "others") }
            }
            guard let entry = entries[key] else {
                entries[key] = Entry(level: level, since: now)
                return .admitted(suppressed: 0)
            }
            guard Self.hasIntervalElapsed(entry, at: now) else {
                entries[key]?.suppressed += 1
                return .suppressed
            }
            entries[key] = Entry(level: level, since: now)
            return .admitted(suppressed: entry.suppressed)
        }
    }

    /// Removes the entries whose interval has elapsed and returns their nonzero suppression counts, sorted.
    func takeSuppressed(at now: Timestamp) -> [SuppressionReport] {
        entries.withLock { entries in
            var reports: [SuppressionReport] = []
            for (key, entry) in entries where Self.hasIntervalElapsed(entry, at: now) {
                entries[key] = nil
                guard entry.suppressed > 0 else { continue }
                reports.append(
                    SuppressionReport(
                        level: entry.level, event: key.event, peer: key.peer,
                        count: entry.suppressed))
            }
            return reports.sorted { ($0.event, $0.peer) < ($1.event, $1.peer) }
        }
    }

    /// Whether the entry's interval has elapsed. A backward jump of the wall clock also ends the interval.
    private static func hasIntervalElapsed(_ entry: Entry, at now: Timestamp) -> Bool {
        now < entry.since || now.rawValue - entry.since.rawValue >= interval
    }
}
