internal import CPlatform
internal import Model
public import Ports

/// A timer that returns the allocator's free pages to the kernel when the process has become idle.
///
/// By itself, glibc returns only the free memory at the top of a heap. After a burst of small allocations, such as
/// buffered record batches, the freed memory would therefore stay resident for a long time.
public enum IdleHeapTrimmer {
    private static let interval = Duration.seconds(10)
    /// The process counts as idle if it has used less than this CPU time in one interval.
    private static let idleCPUTimeMax = Duration.milliseconds(200)
    /// Free heap pages are returned to the kernel only if the process's resident memory has grown by at least this many
    /// bytes since pages were last returned.
    private static let growthBytesMin = 4 << 20

    /// Starts the periodic checks on `loop`. Any thread may call this method.
    public static func start(on loop: any EventLoop) {
        loop.post { scheduleCheck(on: loop, residentBytesAfterTrim: 0) }
    }

    private static func scheduleCheck(on loop: any EventLoop, residentBytesAfterTrim: Int) {
        let began = martlet_cpu_nanoseconds()
        loop.scheduleTimer(at: loop.now + interval) {
            var baseline = residentBytesAfterTrim
            let isIdle = Duration.nanoseconds(martlet_cpu_nanoseconds() - began) < idleCPUTimeMax
            // If `martlet_resident_bytes` fails, it returns a negative number, so the heaps are not trimmed.
            if isIdle, Int(martlet_resident_bytes()) >= baseline + growthBytesMin {
                _ = martlet_trim_heaps()
                baseline = max(0, Int(martlet_resident_bytes()))
            }
            scheduleCheck(on: loop, residentBytesAfterTrim: baseline)
        }
    }
}
