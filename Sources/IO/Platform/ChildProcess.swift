internal import CPlatform
internal import Glibc

/// A child process, such as a node started by `martlet up`. It inherits this process's standard streams and
/// environment.
public struct ChildProcess: Hashable, Sendable {
    /// The process ID.
    public let id: Int32

    init(id: Int32) { self.id = id }

    /// Spawns the executable at `path`. The first element of `arguments` is `argv[0]`.
    public init(path: String, arguments: [String]) throws(Errno) {
        // SAFETY: the string copies outlive the system call, and the array is null-terminated.
        var argv: [UnsafeMutablePointer<CChar>?] = unsafe arguments.map { unsafe strdup($0) }
        unsafe argv.append(nil)
        defer { unsafe argv.forEach { unsafe free($0) } }
        id = try Errno.check(unsafe martlet_spawn(path, argv))
    }

    /// Blocks until the child exits. Returns its exit code, or 128 plus the number of the signal that killed it. Call
    /// this method only once.
    public func wait() throws(Errno) -> Int32 { try Errno.check(martlet_wait_for_child(id)) }

    /// Sends SIGTERM to request a graceful shutdown. Do not call this method after `wait`.
    public func terminate() throws(Errno) { try Errno.check(martlet_kill(id, SIGTERM)) }

    /// Sends SIGKILL. Do not call this method after `wait`.
    public func kill() throws(Errno) { try Errno.check(martlet_kill(id, SIGKILL)) }

    /// Sends SIGSTOP, which suspends the process until `resume`. Do not call this method after `wait`.
    public func freeze() throws(Errno) { try Errno.check(martlet_kill(id, SIGSTOP)) }

    /// Sends SIGCONT. Do not call this method after `wait`.
    public func resume() throws(Errno) { try Errno.check(martlet_kill(id, SIGCONT)) }
}
