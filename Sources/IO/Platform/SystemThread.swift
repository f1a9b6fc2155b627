internal import CPlatform
internal import Glibc

/// A named POSIX thread. It exits when its body returns, and `join` waits for that.
public final class SystemThread: Sendable {
    private static let lowPriorityNiceSteps: Int32 = 10

    private let handle: pthread_t

    /// Starts a thread. Throws if the system cannot create another thread.
    public init(name: String, _ body: @escaping @Sendable () -> Void) throws(Errno) {
        let start = unsafe Unmanaged.passRetained(Start(name: name, body: body))
        var handle = pthread_t()
        // SAFETY: the new thread takes ownership of the retained `start`. If thread creation fails, it is released
        // below.
        let code = unsafe pthread_create(
            &handle, nil,
            { argument in
                guard let argument = unsafe argument else {
                    preconditionFailure("the thread started without its argument")
                }
                let start = unsafe Unmanaged<Start>.fromOpaque(argument).takeRetainedValue()
                unsafe martlet_set_thread_name(start.name)
                start.body()
                return nil
            }, start.toOpaque())
        guard code == 0 else {
            unsafe start.release()
            throw Errno(code)
        }
        self.handle = handle
    }

    /// Waits until the body has returned. Call once, from another thread.
    public func join() {
        let code = pthread_join(handle, nil)
        precondition(code == 0, "a thread must be joined only once, and from another thread")
    }

    /// Detaches the thread, so that its resources are released on exit without a `join`.
    public func detach() { _ = pthread_detach(handle) }

    /// Blocks the calling thread for `duration`. Never call it on an event loop.
    public static func sleep(for duration: Duration) {
        let (seconds, attoseconds) = max(duration, .zero).components
        var wanted = timespec(tv_sec: Int(seconds), tv_nsec: Int(attoseconds / 1_000_000_000))
        var remaining = timespec()
        // SAFETY: both pointers are valid for the duration of the call.
        while unsafe nanosleep(&wanted, &remaining) != 0, errno == EINTR { wanted = remaining }
    }

    /// Lowers the scheduling priority of the calling thread permanently (docs/design/tiered-storage.md). The thread no
    /// longer preempts other threads when it wakes up, but still gets about a tenth of a core that it shares with a
    /// busy thread.
    static func lowerPriority() { martlet_lower_thread_priority(lowPriorityNiceSteps) }

    /// The ID of the calling thread, unique among running threads.
    public static var currentID: UInt { UInt(pthread_self()) }

    private final class Start: Sendable {
        let name: String
        let body: @Sendable () -> Void

        init(name: String, body: @escaping @Sendable () -> Void) {
            self.name = name
            self.body = body
        }
    }
}
