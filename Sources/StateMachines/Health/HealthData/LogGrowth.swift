internal import Model

/// The expected growth of a node's logs in bytes during the next `period`, at their recent write rates.
///
/// The free space of a disk falls steadily until the logs reach their retention limits. Extrapolating the free space
/// alone would therefore predict a full disk for every new cluster. This type corrects that forecast for retention.
package struct LogGrowth: Hashable, Sendable {
    /// The period that the forecast covers. The health checks report a disk that is expected to run out of bytes or
    /// inodes within this period.
    static let period = Duration.hours(24)

    /// The bytes that are expected to be appended to the logs during `period`.
    private var appended = 0.0
    /// The expected net growth of the logs during `period`: the appended bytes minus the bytes that retention deletes.
    private var retained = 0.0

    package init() {}

    /// The limits on the size of one log.
    package struct Limits {
        let retention: (time: Duration?, bytes: Int64?)
        let segment: (age: Duration, bytes: Int64)

        /// Creates the limits from a log's retention and segment settings.
        ///
        /// - Parameter retention: The retention time and the retention size of the local log. Both are nil if the log
        ///   keeps its records forever.
        package init(
            retention: (time: Duration?, bytes: Int64?), segment: (age: Duration, bytes: Int64)
        ) {
            (self.retention, self.segment) = (retention, segment)
        }
    }

    package mutating func addLog(size: Int64, bytesPerSecond rate: Double, limits: Limits) {
        func bytes(in time: Duration) -> Double { rate * Double(time.components.seconds) }
        // Retention deletes only whole segments, so a log exceeds each limit by up to one segment.
        let segment = min(Double(limits.segment.bytes), bytes(in: limits.segment.age))
        let sizeLimits = [
            limits.retention.time.map(bytes(in:)), limits.retention.bytes.map { Double($0) },
        ]
        let sizeMax = sizeLimits.compactMap { $0 }.min()
        let growthMax = sizeMax.map { max(0, $0 + segment - Double(size)) }
        appended += bytes(in: Self.period)
        retained += min(bytes(in: Self.period), growthMax ?? .infinity)
    }

    package mutating func add(_ other: LogGrowth) {
        appended += other.appended
        retained += other.retained
    }

    /// Corrects a forecast of disk usage for the effect of log retention. If retention will keep the disk from filling
    /// up, the method returns `capacity` without its predicted time until the disk is full (`timeLeft`). Otherwise it
    /// returns `capacity` unchanged.
    ///
    /// The method assumes that files other than the logs keep growing at their current rate.
    package func applied(to capacity: Capacity) -> Capacity {
        guard let timeLeft = capacity.timeLeft, timeLeft > .zero, retained < appended else {
            return capacity
        }
        let trend = Double(capacity.free) * (Self.period / timeLeft)
        guard retained + max(0, trend - appended) < Double(capacity.free) else { return capacity }
        return Capacity(total: capacity.total, free: capacity.free)
    }
}
