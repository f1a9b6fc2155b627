import Glibc
import Testing

@testable import Platform

@Suite("HostProcess")
struct HostProcessTests {
    @Test func `the process reports its resource usage, host name and executable path`() throws {
        let usage = try HostProcess.resourceUsage()
        #expect(usage.residentBytes > 1 << 20)
        #expect(usage.cpuTime > .zero)
        #expect(usage.openDescriptors >= 3)
        #expect(usage.descriptorsMax > usage.openDescriptors)
        #expect(try HostProcess.raiseDescriptorLimit() >= usage.descriptorsMax)
        #expect(HostProcess.processorCount >= 1)
        #expect(!HostProcess.hostName.isEmpty)
        #expect(try HostProcess.executablePath().hasPrefix("/"))
    }

    @Test func `waiting for a child process returns its exit code or terminating signal`() throws {
        func shell(_ script: String) throws -> ChildProcess {
            try ChildProcess(path: "/bin/sh", arguments: ["sh", "-c", script])
        }
        #expect(try shell("exit 7").wait() == 7)
        let endless = try shell("exec sleep 1000")
        try endless.terminate()
        #expect(try endless.wait() == 128 + SIGTERM)
        let stubborn = try shell("kill -STOP $$")
        try stubborn.kill()
        #expect(try stubborn.wait() == 128 + SIGKILL)
        #expect(throws: Errno(ENOENT)) {
            try ChildProcess(path: "/no/such/program", arguments: ["x"])
        }
    }

    @Test func `watched signals reach the handler and SIGPIPE can be ignored`() async {
        await #expect(processExitsWith: .exitCode(42)) {
            let received = BlockingTestQueue<Signal>()
            try Signals.watch([.terminate, .hangUp]) { received.put($0) }
            kill(getpid(), SIGTERM)
            let first = try received.take()
            kill(getpid(), SIGHUP)
            let second = try received.take()
            Signals.ignoreBrokenPipes()
            kill(getpid(), SIGPIPE)
            HostProcess.exit(first == .terminate && second == .hangUp ? 42 : 1)
        }
    }

    /// `nohup` starts programs with SIGHUP ignored. Their child processes must ignore it too.
    @Test func `SIGHUP stays ignored if it was ignored at startup`() async {
        await #expect(processExitsWith: .exitCode(42)) {
            _ = signal(SIGHUP, SIG_IGN)
            let received = BlockingTestQueue<Signal>()
            try Signals.watch([.terminate, .hangUp]) { received.put($0) }
            kill(getpid(), SIGHUP)
            kill(getpid(), SIGTERM)
            let first = try received.take()
            let child = try ChildProcess(
                path: "/bin/sh", arguments: ["sh", "-c", "kill -HUP $$; exit 7"])
            HostProcess.exit(try first == .terminate && child.wait() == 7 ? 42 : 1)
        }
    }
}
