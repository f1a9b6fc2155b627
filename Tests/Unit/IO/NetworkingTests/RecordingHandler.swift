import Bytes
import Ports
import Synchronization

@testable import Networking

/// A connection handler that records events for a test and can run callbacks on the loop.
final class RecordingHandler: ConnectionHandler, @unchecked Sendable {
    enum Event: Equatable, Sendable {
        case connected
        case received([SharedBytes])
        case drained
        case closed(CloseReason)
    }

    let events = BlockingTestQueue<Event>()
    /// If set, this callback handles received frames and they are not recorded in `events`.
    var onFrames: (([SharedBytes], any Connection) -> Void)?
    var onConnected: ((any Connection) -> Void)?

    func connected(_ connection: any Connection) {
        onConnected?(connection)
        events.put(.connected)
    }

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        if let onFrames { onFrames(frames, connection) } else { events.put(.received(frames)) }
    }

    func drained(_ connection: any Connection) { events.put(.drained) }

    func closed(_ connection: any Connection, _ reason: CloseReason) { events.put(.closed(reason)) }

    /// Returns at least `count` frames, regardless of how they were batched.
    func frames(_ count: Int) throws -> [SharedBytes] {
        var all: [SharedBytes] = []
        while all.count < count {
            let event = try events.take()
            guard case .received(let frames) = event else { throw Unexpected(event: event) }
            all += frames
        }
        return all
    }

    struct Unexpected: Error { let event: Event }
}

/// A `Sendable` wrapper that lets a test pass a connection to its loop.
struct SendableConnection: @unchecked Sendable {
    let connection: any Connection
    var tcp: TCPConnection { connection as! TCPConnection }
}
