import Bytes
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("TCPListener under descriptor exhaustion")
struct ListenerTests {
    @Test
    func `a listener rejects and reports connections only while file descriptors are exhausted`()
        async
    {
        // Run in a child process so that the descriptor limit can be lowered.
        await #expect(processExitsWith: .exitCode(42)) {
            let problems = BlockingTestQueue<ListenerProblem>()
            let accepted = BlockingTestQueue<SendableConnection>()
            let running = try RunningLoop()
            let transport = LinuxTransport(report: { problems.put($0) })
            let listener = try transport.listen(
                host: "127.0.0.1", port: 0,
                options: SocketOptions(framing: LoopbackTestServer.framing, backlog: 64),
                loops: [running.loop]
            ) { connection in
                accepted.put(SendableConnection(connection: connection))
                let recorder = RecordingHandler()
                recorder.onFrames = { frames, connection in
                    connection.send(frames.map { .bytes($0.framed) })
                }
                return recorder
            }
            let early = try BlockingSocketClient(port: listener.port)
            let first = try accepted.take()
            // Leave one descriptor for the client's socket and none for the server's.
            TestSystemCalls.limitDescriptors(to: TestSystemCalls.lowestFreeDescriptor() + 1)
            let late = try BlockingSocketClient(port: listener.port)
            guard late.receive(1)?.isEmpty ?? true else { HostProcess.exit(1) }
            guard try problems.take() == .outOfDescriptors(port: listener.port, rejectedCount: 1)
            else {
                HostProcess.exit(2)
            }
            early.send([0, 0, 0, 1, 9])
            guard early.receive(5) == [0, 0, 0, 1, 9] else { HostProcess.exit(3) }
            late.end()
            try running.run { first.connection.close(discarding: false) }
            guard early.receive(1) == [] else { HostProcess.exit(4) }
            early.end()
            let again = try BlockingSocketClient(port: listener.port)
            again.send([0, 0, 0, 1, 8])
            guard again.receive(5) == [0, 0, 0, 1, 8] else { HostProcess.exit(5) }
            HostProcess.exit(42)
        }
    }
}
