internal import CPlatform

/// An interactive line editor with history and tab completion, implemented by libedit. Standard input and standard
/// output must be a terminal.
@safe public final class LineEditor {
    /// The response to the Tab key.
    public enum Completion: Hashable, Sendable {
        /// Leaves the line unchanged.
        case noMatch
        /// Inserts the text at the cursor.
        case insert(String)
        /// Lists the alternatives below the line.
        case choices([String])
    }

    // SAFETY: this object owns the editor, which is valid until `deinit`.
    private let editor: OpaquePointer
    private var complete: (String) -> Completion = { _ in .noMatch }

    /// Loads libedit and creates an editor. Returns nil if the library is not installed.
    public init?(prompt: String, historyMax: Int) {
        // SAFETY: the C function copies the prompt.
        guard let created = unsafe martlet_editor_create(prompt, Int32(clamping: historyMax)) else {
            return nil
        }
        unsafe self.editor = created
    }

    deinit {
        // SAFETY: no other reference to the editor exists.
        unsafe martlet_editor_destroy(editor)
    }

    /// Prints the prompt and blocks until the user submits a line. Returns nil at the end of the input, and an empty
    /// line if the user pressed Ctrl-C.
    ///
    /// - Parameter complete: The handler of the Tab key. It receives the line up to the cursor.
    public func readLine(complete: @escaping (String) -> Completion) throws(Errno) -> String? {
        self.complete = complete
        defer { self.complete = { _ in .noMatch } }
        var line: UnsafePointer<CChar>?
        // SAFETY: the callback runs only during this call, while `self` is alive. Both C strings are copied at once.
        let result = unsafe martlet_editor_read(
            editor,
            { context, head in
                guard let context = unsafe context, let head = unsafe head else { return }
                let owner = unsafe Unmanaged<LineEditor>.fromOpaque(context).takeUnretainedValue()
                owner.handleTab(after: unsafe String(cString: head))
            }, Unmanaged.passUnretained(self).toOpaque(), &line)
        try Errno.check(result)
        guard let line = unsafe line else { return nil }
        return unsafe String(cString: line)
    }

    private func handleTab(after head: String) {
        // SAFETY: the C functions do not keep the strings.
        switch complete(head) {
        case .noMatch: break
        case .insert(let text): unsafe martlet_editor_insert(editor, text)
        case .choices(let names): unsafe martlet_editor_show(editor, names.joined(separator: "  "))
        }
    }
}
