internal import Bytes
package import Model
internal import Ports
package import SASL
internal import Synchronization
internal import Telemetry

/// A JWKS file with the keys that verify OAuth tokens, shared by all event loops. Issuers rotate their keys, so
/// authentication reloads the file, at most once per `pause`.
package final class WebKeyFile: Sendable {
    /// The minimum interval between reloads.
    static let pause = Duration.seconds(5)

    private struct State {
        var keys = WebKeySet()
        var trouble: String?
        var readAt: Instant?
    }

    private let path: String
    private let fileSystem: any FileSystem
    private let log: Log
    private let state: Mutex<State>

    init(_ path: String, _ fileSystem: any FileSystem, _ log: Log) {
        self.path = path
        self.fileSystem = fileSystem
        self.log = log
        var state = State()
        Self.read(path, fileSystem, into: &state)
        self.state = Mutex(state)
    }

    /// The error of the last load, or nil if it succeeded. After an error the keys are missing or stale.
    var trouble: String? { state.withLock { $0.trouble } }

    /// Returns the current keys. If a reload fails, the previous keys stay in use.
    package func keys(at now: Instant) -> WebKeySet {
        let (keys, news) = state.withLock { state -> (WebKeySet, String?) in
            if let readAt = state.readAt, now - readAt < Self.pause { return (state.keys, nil) }
            let before = state.trouble
            Self.read(path, fileSystem, into: &state)
            state.readAt = now
            return (state.keys, state.trouble == before ? nil : state.trouble)
        }
        if let news { log.error("jwksReloadFailed", ["cause": news]) }
        return keys
    }

    private static func read(
        _ path: String, _ fileSystem: any FileSystem, into state: inout State
    ) {
        do throws(FileError) {
            let text = try fileSystem.shortText(of: path)
            do throws(WebKeySet.ParseError) {
                state.keys = try WebKeySet(parsing: text)
                state.trouble = nil
            } catch {
                state.trouble = "\(path) is not a valid JWKS file: \(error)"
            }
        } catch {
            state.trouble = "\(error)"
        }
    }
}

extension FileSystem {
    /// Reads a small text file, such as a key set or a token. Throws if the file exceeds 1 MiB.
    func shortText(of path: String) throws(FileError) -> String {
        let file = try open(path, .read)
        defer { file.close() }
        let size = try file.size()
        guard size <= 1 << 20 else {
            throw FileError(
                .failed, operation: "read", path: path, reason: "the file is larger than 1 MiB")
        }
        return String(decoding: try file.read(at: 0, count: Int(size)).array, as: UTF8.self)
    }
}
