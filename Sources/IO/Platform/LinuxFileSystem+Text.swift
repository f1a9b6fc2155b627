internal import Bytes
internal import Glibc
public import Ports

extension LinuxFileSystem {
    /// The size limit for text files. A larger file is unlikely to be hand-written text.
    private static let textBytesMax = 64 << 20
    private static let partBytes = 1 << 16

    /// Reads a text file named on a command line. The file is read sequentially, so it can be a pipe, such as a shell's
    /// `<(…)`. Content that is not valid UTF-8 is decoded as Latin-1, as in Java properties files.
    public func text(of path: String) throws(FileError) -> String {
        let bytes = try bytes(of: path)
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        return String(String.UnicodeScalarView(bytes.lazy.map { Unicode.Scalar($0) }))
    }

    /// Reads a file or pipe to its end. Throws if the content exceeds 64 MiB.
    public func bytes(of path: String) throws(FileError) -> [UInt8] {
        let file = OwnedDescriptor(adopting: try descriptor(path, O_RDONLY))
        var bytes: [UInt8] = []
        while true {
            let part: SharedBytes
            do throws(Errno) {
                part = try StandardStreams.read(file.raw, atMost: Self.partBytes)
            } catch {
                throw FileError(error, operation: "read", path: path)
            }
            if part.isEmpty { break }
            bytes += part.array
            guard bytes.count <= Self.textBytesMax else {
                throw FileError(
                    .failed, operation: "read", path: path,
                    reason: "The file is larger than \(Self.textBytesMax) bytes")
            }
        }
        return bytes
    }

    /// Whether the path is a regular file, which unlike a pipe can be read more than once.
    public func isRegularFile(_ path: String) -> Bool {
        var fileStatus = stat()
        return unsafe stat(path, &fileStatus) == 0 && fileStatus.st_mode & S_IFMT == S_IFREG
    }
}
