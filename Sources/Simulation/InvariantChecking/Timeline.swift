internal import Model
public import SimulatedIO

/// A ring buffer of text lines that describe recent simulation events. It is printed when a seed fails. Recording can
/// be disabled for speed, because a failing seed can be replayed.
public final class Timeline: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The maximum number of lines that the timeline retains.
    static let linesMax = 200_000

    /// Whether the timeline records new lines.
    public var isRecording = true
    private let time: VirtualTime
    private let start: Instant
    private var lines: [(at: Instant, text: String)] = []
    private var next = 0

    public init(_ time: VirtualTime) {
        self.time = time
        start = time.now
    }

    /// Appends a line. `line` is evaluated only while recording is enabled.
    public func add(_ line: @autoclosure () -> String) {
        guard isRecording else { return }
        let entry = (at: time.now, text: line())
        if lines.count < Self.linesMax {
            lines.append(entry)
        } else {
            lines[next] = entry
            next = (next + 1) % Self.linesMax
        }
    }

    /// Returns the last `count` lines that satisfy `isWanted`, oldest first.
    public func last(_ count: Int, where isWanted: (String) -> Bool = { _ in true }) -> [String] {
        let all = lines[next...] + lines[..<next]
        return all.filter { isWanted($0.text) }.suffix(count).map { "\(elapsed($0.at)) \($0.text)" }
    }

    var now: Instant { time.now }

    /// The elapsed virtual time in seconds, formatted with microsecond precision.
    public var elapsed: String { elapsed(time.now) }

    private func elapsed(_ instant: Instant) -> String {
        let microseconds = (instant - start).inNanoseconds / 1_000
        let fraction = String(microseconds % 1_000_000)
        let zeros = String(repeating: "0", count: 6 - fraction.utf8.count)
        return "\(microseconds / 1_000_000).\(zeros)\(fraction)"
    }
}
