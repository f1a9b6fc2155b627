internal import HTTPServer
internal import Platform
internal import Telemetry
private import Synchronization

/// The queue of accepted connections that wait for the child process. It is thread-safe.
///
/// The queue is a Unix socket pair that carries descriptors, so the kernel stores the connections and limits their
/// number. The node keeps both ends open. A connection that one child process has not received therefore waits for the
/// next child process, and the node can take the connection back to respond itself.
final class ConnectionQueue: Sendable {
    private let sender: OwnedDescriptor
    private let receiver: OwnedDescriptor
    private let log: Log
    /// The servers in the broker process that serve the connections of each service while the child process cannot.
    private let fallbacks = Mutex<[ChildService: HTTPServer]>([:])

    init(log: Log) throws(Errno) {
        let ends = try OwnedDescriptor.socketPair(hasMessages: true)
        sender = OwnedDescriptor(adopting: ends.0)
        receiver = OwnedDescriptor(adopting: ends.1)
        self.log = log
    }

    /// The descriptor from which a child process receives the connections.
    var receivingDescriptor: Int32 { receiver.raw }

    func setFallback(_ server: HTTPServer, for service: ChildService) {
        fallbacks.withLock { $0[service] = server }
    }

    /// Queues a duplicate of `descriptor`. If the queue is full, the fallback server takes the connection.
    func add(_ descriptor: Int32, for service: ChildService) {
        do throws(Errno) {
            try sender.send(descriptor: descriptor, tag: service.tag)
        } catch {
            report("The queue of the child process accepts no more connections: \(error).")
            passToFallback(descriptor, of: service)
        }
    }

    /// Passes all queued connections to their fallback servers.
    func drainToFallbacks() {
        var tag: UInt8 = 0
        do throws(Errno) {
            while let socket = try receiver.receiveDescriptor(tag: &tag) {
                passToFallback(socket.raw, of: ChildService(tag: tag))
                _ = consume socket
            }
        } catch {
            report("The connection was closed: \(error).")
        }
    }

    private func passToFallback(_ descriptor: Int32, of service: ChildService) {
        guard fallbacks.withLock({ $0[service] })?.adopt(descriptor) != true else { return }
        report("The connection was closed, because the process has no file descriptor left.")
    }

    private func report(_ cause: String) {
        log.write(.warn, "childProcessConnectionRejected", peer: "", ["cause": cause])
    }
}
