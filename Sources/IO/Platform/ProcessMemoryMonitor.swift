internal import CPlatform
internal import Glibc
internal import Model
internal import Synchronization

/// A check of whether this process's anonymous memory exceeds a threshold. Safe to use from any thread.
///
/// Anonymous memory is the part of the resident set that the kernel cannot reclaim without swap.
public final class ProcessMemoryMonitor: Sendable {
    /// How long a result below the threshold is reused.
    private static let checkInterval = Duration.milliseconds(10)
    /// How long a result above the threshold is reused. That check is more expensive, because it trims the heap.
    private static let exceededCheckInterval = Duration.seconds(1)

    private let thresholdBytes: Int
    private let latest = Mutex<(isExceeded: Bool, validUntil: Instant)>((false, .zero))

    public init(thresholdBytes: Int) { self.thresholdBytes = thresholdBytes }

    /// True if the process holds more than the threshold, even after the allocator has returned its free pages.
    public var isExceeded: Bool {
        latest.withLock { latest in
            let now = SystemClock.monotonic()
            guard now >= latest.validUntil else { return latest.isExceeded }
            var isExceeded = Self.anonymousBytes > thresholdBytes
            if isExceeded, martlet_trim_heaps() != 0 {
                isExceeded = Self.anonymousBytes > thresholdBytes
            }
            latest = (
                isExceeded, now + (isExceeded ? Self.exceededCheckInterval : Self.checkInterval)
            )
            return isExceeded
        }
    }

    /// The resident pages that are not backed by a file, in bytes, or 0 if `/proc` cannot be read.
    private static var anonymousBytes: Int {
        // The fields are the total, the resident and the file-backed pages; see proc_pid_statm(5).
        let pages = (CgroupHierarchy.systemFile("/proc/self/statm") ?? "").split(separator: " ")
            .compactMap { Int($0) }
        return pages.count >= 3 ? (pages[1] - pages[2]) * sysconf(Int32(_SC_PAGESIZE)) : 0
    }
}
