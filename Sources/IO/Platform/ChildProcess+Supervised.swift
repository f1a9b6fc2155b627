internal import CPlatform
internal import Glibc

/// The parent's side of a supervised child process, which runs the same executable as its parent.
extension ChildProcess {
    /// Starts the running executable again, even if its file was replaced or deleted.
    ///
    /// The child process inherits the standard streams and the two sockets, and no other descriptor. It receives the
    /// sockets from `HostProcess.inheritedSockets`. After `HostProcess.endWithParent`, the child process is killed when
    /// the calling thread exits, so call this method on a thread that lives as long as the process.
    public static func spawnOwnExecutable(
        arguments: [String], environment: [String: String], sockets: (Int32, Int32)
    ) throws(Errno) -> ChildProcess {
        // SAFETY: the string copies outlive the system call, and both arrays are null-terminated.
        var argv: [UnsafeMutablePointer<CChar>?] = unsafe arguments.map { unsafe strdup($0) }
        unsafe argv.append(nil)
        defer { unsafe argv.forEach { unsafe free($0) } }
        let variables = environment.map { "\($0.key)=\($0.value)" }.sorted()
        var envp: [UnsafeMutablePointer<CChar>?] = unsafe variables.map { unsafe strdup($0) }
        unsafe envp.append(nil)
        defer { unsafe envp.forEach { unsafe free($0) } }
        let id = try Errno.check(unsafe martlet_spawn_self(argv, envp, sockets.0, sockets.1))
        return ChildProcess(id: id)
    }

    /// Returns nil while the child process runs. Otherwise it returns the same code as `wait`, and replaces that call.
    public func pollExit() throws(Errno) -> Int32? {
        var code: Int32 = 0
        return try Errno.check(unsafe martlet_poll_child(id, &code)) == 1 ? code : nil
    }

    /// Returns the resident memory of the child process in bytes, without the pages of files such as the executable.
    public func anonymousBytes() throws(Errno) -> Int {
        try Errno.check(martlet_anonymous_bytes(id))
    }
}

/// The child's side of a supervised child process.
extension HostProcess {
    /// The sockets that the parent process has passed to `ChildProcess.spawnOwnExecutable`, or nil if this process was
    /// started in another way.
    public static var inheritedSockets: (Int32, Int32)? {
        let sockets = (Int32(MARTLET_FIRST_INHERITED), Int32(MARTLET_SECOND_INHERITED))
        let areSockets = [sockets.0, sockets.1].allSatisfy { descriptor in
            var status = stat()
            return unsafe fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFSOCK
        }
        return areSockets ? sockets : nil
    }

    /// Makes the kernel kill this process when its parent exits, even while this process is stopped.
    public static func endWithParent() throws(Errno) { try Errno.check(martlet_end_with_parent()) }

    /// Makes this process the first choice of the kernel's OOM killer.
    public static func volunteerForOOMKill() throws(Errno) {
        try Errno.check(martlet_volunteer_for_oom_kill())
    }

    /// Sets the name that `ps` and `top` show. Call this method on the main thread.
    public static func setName(_ name: String) { unsafe martlet_set_thread_name(name) }

    /// Configures the allocator to return large blocks to the kernel as soon as they are freed, so that the resident
    /// memory follows the memory in use.
    public static func releaseFreedMemory() { martlet_set_malloc_thresholds(1 << 20, 256 << 10) }
}
