internal import CPlatform
internal import Glibc
public import Ports

/// An `errno` value and its description from the C library.
public struct Errno: Error, Hashable, Sendable, CustomStringConvertible {
    public let code: Int32

    public init(_ code: Int32) { self.code = code }

    /// The description of the error, such as `No space left on device`.
    public var reason: String {
        // SAFETY: the C library returns a constant string.
        unsafe String(cString: martlet_error_description(code))
    }

    public var description: String { reason }

    /// Returns the result of a `CPlatform` call, or throws if the result is negative (a negated `errno`).
    @discardableResult
    public static func check(_ result: Int64) throws(Errno) -> Int {
        guard result >= 0 else { throw Errno(Int32(truncatingIfNeeded: -result)) }
        return Int(result)
    }

    /// Returns the result of a `CPlatform` call, or throws if the result is negative (a negated `errno`).
    @discardableResult
    public static func check(_ result: Int32) throws(Errno) -> Int32 {
        guard result >= 0 else { throw Errno(-result) }
        return result
    }

    /// Whether a non-blocking call failed because it would have blocked.
    public var wouldBlock: Bool { code == EAGAIN || code == EWOULDBLOCK }
}

extension FileError {
    /// Creates the file error that corresponds to `errno`.
    public init(_ errno: Errno, operation: String, path: String) {
        let kind: Kind =
            switch errno.code {
            case ENOENT: .notFound
            case EEXIST: .alreadyExists
            case ENOSPC, EDQUOT: .noSpace
            case EACCES, EPERM: .notPermitted
            case EROFS: .readOnly
            case EMFILE, ENFILE: .tooManyOpenFiles
            default: .failed
            }
        self.init(kind, operation: operation, path: path, reason: errno.reason)
    }
}

/// Returns the result of a `CPlatform` file call, or throws an error that names the operation and the path.
@discardableResult
func checked(
    _ result: Int64, _ operation: String, _ path: @autoclosure () -> String
) throws(FileError) -> Int {
    guard result >= 0 else {
        throw FileError(
            Errno(Int32(truncatingIfNeeded: -result)), operation: operation, path: path())
    }
    return Int(result)
}

/// Returns the file error for the `errno` that the preceding C call set.
func lastError(_ operation: String, _ path: String) -> FileError {
    FileError(Errno(errno), operation: operation, path: path)
}
