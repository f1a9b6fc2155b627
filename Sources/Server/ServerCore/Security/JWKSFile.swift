internal import Bytes
internal import Model
internal import Ports
internal import SASL
internal import Synchronization
internal import Telemetry

/// A JWKS file with the keys that verify OAuth tokens, shared by all event loops. Issuers rotate their keys, so
/// authentication reloads the file, at most once per `reloadInterval`.
final class JWKSFile: JWKSSource {
    /// The minimum interval between reloads.
    static let reloadInterval = Duration.seconds(5)

    private struct State {
        var keys = JWKS()
        var loadError: String?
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
    var loadError: String? { state.withLock { $0.loadError } }

    /// Returns the current keys. If a reload fails, the previous keys stay in use.
    func keys(at now: Instant) -> JWKS {
        let (keys, newError) = state.withLock { state -> (JWKS, String?) in
            if let readAt = state.readAt, now - readAt < Self.reloadInterval {
                return (state.keys, nil)
            }
            let before = state.loadError
            Self.read(path, fileSystem, into: &state)
            state.readAt = now
            return (state.keys, state.loadError == before ? nil : state.loadError)
        }
        if let newError { log.error("jwksReloadFailed", ["cause": newError]) }
        return keys
    }

    private static func read(
        _ path: String, _ fileSystem: any FileSystem, into state: inout State
    ) {
        do throws(FileError) {
            let text = try fileSystem.readSmallTextFile(of: path)
            do throws(JWKS.ParseError) {
                state.keys = try JWKS(parsing: text)
                state.loadError = nil
            } catch {
                state.loadError = "\(path) is not a valid JWKS file: \(error)"
            }
        } catch {
            state.loadError = "\(error)"
        }
    }
}

extension FileSystem {
    /// Reads a small text file, such as a key set or a token. Throws if the file exceeds 1 MiB.
    func readSmallTextFile(of path: String) throws(FileError) -> String {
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
