/// A fault that breaks the atomic replacement of small files while the rest of the disk works. A replacement writes a
/// `.tmp` file, fsyncs it and renames it. The fault makes one of these steps fail.
public struct FileReplacementFault: Equatable, Sendable {
    /// The system call that fails. `sync` fails with an I/O error, and the others fail with `ENOSPC`.
    public enum Step: String, Sendable, CaseIterable {
        case open
        case write = "pwrite"
        case sync = "fdatasync"
        case rename
    }

    let step: Step
    /// The file name suffix that selects the files whose replacement fails.
    let names: String

    /// Creates a fault that makes `step` of an atomic file replacement fail.
    ///
    /// - Parameter names: The name suffix of the affected files. An empty suffix matches every replaced file.
    public init(_ step: Step, of names: String = "") {
        self.step = step
        self.names = names
    }

    func applies(_ operation: String, _ path: String) -> Bool {
        operation == step.rawValue && path.hasSuffix(names + ".tmp")
    }
}
