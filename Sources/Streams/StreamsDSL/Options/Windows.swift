import Model
import StreamsCore

/// The time windows of an aggregation. Durations are truncated to milliseconds.
///
/// A window closes when the operator's stream time reaches the window end plus the grace period. The operator drops
/// later records for that window, and counts them in the dropped records metric.
public struct TimeWindows: Hashable, Sendable {
    enum Kind: Hashable {
        case hopping(advance: Int64)
        case sliding
        case unlimited(start: Int64)
    }

    let kind: Kind
    let size: Int64
    let grace: Int64

    /// Returns fixed-size windows that do not overlap. The windows are aligned to the Unix epoch and exclude their end.
    public static func tumbling(_ size: Duration, grace: Duration = .zero) -> Self {
        hopping(size, advance: size, grace: grace)
    }

    /// Returns overlapping windows that start at each multiple of `advance`, which must be between 1 ms and `size`.
    public static func hopping(_ size: Duration, advance: Duration, grace: Duration = .zero) -> Self
    {
        Self(
            kind: .hopping(advance: advance.inMilliseconds), size: size.inMilliseconds,
            grace: grace.inMilliseconds)
    }

    /// Returns one window for each distinct set of records whose timestamps differ by at most `difference` (KIP-450).
    public static func sliding(_ difference: Duration, grace: Duration = .zero) -> Self {
        Self(kind: .sliding, size: difference.inMilliseconds, grace: grace.inMilliseconds)
    }

    /// Returns a single window that never ends. `start` is in milliseconds since the Unix epoch.
    public static func unlimited(from start: Int64 = 0) -> Self {
        Self(kind: .unlimited(start: start), size: .max, grace: 0)
    }

    var isValid: Bool {
        switch kind {
        case .hopping(let advance): advance > 0 && advance <= size && grace >= 0
        case .sliding: size >= 0 && grace >= 0
        case .unlimited(let start): start >= 0
        }
    }

    var minimumRetention: Int64 {
        size.saturatingAdd(grace).saturatingAdd(kind == .sliding ? size : 0)
    }
}

/// The session windows of an aggregation. Records of a key belong to one session if they are at most `gap` apart.
public struct SessionWindows: Hashable, Sendable {
    let gap: Int64
    let grace: Int64

    /// Returns sessions with an inactivity gap of at least 1 ms. A session closes `gap` plus `grace` after its end.
    public static func inactivity(_ gap: Duration, grace: Duration = .zero) -> Self {
        Self(gap: gap.inMilliseconds, grace: grace.inMilliseconds)
    }
}

/// The largest difference between the timestamps of two records that a stream-stream join matches (KIP-633).
public struct JoinWindow: Hashable, Sendable {
    let before: Int64
    let after: Int64
    let grace: Int64

    /// Creates a window in which a right record may be up to `before` earlier or `after` later than the left record.
    public init(before: Duration, after: Duration, grace: Duration = .zero) {
        self.before = before.inMilliseconds
        self.after = after.inMilliseconds
        self.grace = grace.inMilliseconds
    }

    /// Matches records whose timestamps differ by at most `difference`.
    public static func within(_ difference: Duration, grace: Duration = .zero) -> Self {
        Self(before: difference, after: difference, grace: grace)
    }

    var size: Int64 { before.saturatingAdd(after) }
    var retention: Int64 { size.saturatingAdd(grace) }
}

/// The time at which a windowed aggregation emits results (KIP-825).
public enum EmitStrategy: Hashable, Sendable {
    /// Emits a result for every update. The record cache can combine several updates of a window into one result.
    case onUpdate
    /// Emits only the final result of each window, after the window has closed.
    case onWindowClose
}

/// The limits of the in-memory buffer in which a `suppress` operator holds updates (KIP-328).
public struct SuppressionBuffer: Hashable, Sendable {
    /// The action that a suppression takes when its buffer exceeds a limit.
    public enum Overflow: Hashable, Sendable {
        /// Emits the oldest entries before they are due.
        case emitEarly
        /// Stops the task with an error.
        case fail
    }

    /// The maximum number of buffered records.
    public var maxRecords: Int
    /// The maximum size in bytes of the buffered keys, values and record contexts.
    public var maxBytes: Int
    /// The action that the suppression takes when the buffer exceeds a limit.
    public var whenFull: Overflow
    /// The settings of the buffer's changelog topic.
    public var changelog: Changelog

    /// Creates the settings of a suppression buffer, which is unbounded by default.
    public init(
        maxRecords: Int = .max, maxBytes: Int = .max, whenFull: Overflow = .fail,
        changelog: Changelog = .enabled()
    ) {
        self.maxRecords = maxRecords
        self.maxBytes = maxBytes
        self.whenFull = whenFull
        self.changelog = changelog
    }
}
