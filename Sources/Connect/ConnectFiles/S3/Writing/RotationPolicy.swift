internal import ConnectAPI
internal import ConnectFormats
internal import TimeFormats

/// The settings that determine when a batch ends. Times are in milliseconds.
struct RotationPolicy {
    static let objectsMax = 1_000
    static let schemasMax = 100
    /// The limit on the uncompressed bytes of a batch. The limit keeps an upload below S3's limit of 10,000 parts.
    static let bytesMax = 40 << 30

    let flushSize: Int
    let partSize: Int
    let compatibility: SchemaCompatibility
    let interval: Int64?
    /// Whether a batch ends when the directory changes.
    let hasOneDirectory: Bool
    /// Whether the partitioner or `rotate.interval.ms` needs the time of each record.
    let needsTime: Bool
    /// Whether the time of a record is the time at which it is processed.
    let usesWallClock: Bool
    private let schedule: Int64?
    private let zone: TimeZone

    init(_ config: Config, partitioner: Partitioner) {
        (flushSize, partSize, zone) = (
            config[S3Settings.flushSize], config[S3Settings.partSize], partitioner.zone
        )
        compatibility = config[S3Settings.compatibility]
        interval =
            config[S3Settings.rotateInterval] > 0 ? Int64(config[S3Settings.rotateInterval]) : nil
        schedule =
            config[S3Settings.rotateSchedule] > 0 ? Int64(config[S3Settings.rotateSchedule]) : nil
        needsTime = interval != nil || partitioner.isTimeBased
        usesWallClock = needsTime && partitioner.timeSource == .wallClock
        hasOneDirectory = partitioner.isTimeBased && (interval != nil || usesWallClock)
    }

    /// Whether batch boundaries depend on the clock. If so, a restarted task reads the boundaries from the journal.
    var dependsOnClock: Bool { usesWallClock || schedule != nil }

    /// Returns the wall-clock time at which a batch that starts now ends even without further records.
    func deadline(forBatchAt now: Int64) -> Int64 {
        let scheduled = schedule.map { period in
            let local = now + zone.offset(atMillis: now)
            let midnight = zone.millis(fromLocal: local - local.floorModulo(.millisPerDay))
            return midnight + ((now - midnight) / period + 1) * period
        }
        let elapsed = usesWallClock ? interval.map { now + min($0, .max - now) } : nil
        return min(scheduled ?? .max, elapsed ?? .max)
    }
}
