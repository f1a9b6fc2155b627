/// A builder of indented Swift source text.
struct CodeWriter {
    private(set) var text = ""
    private var depth = 0

    /// Appends a line at the current indentation. Empty lines are not indented.
    mutating func line(_ line: String = "") {
        if !line.isEmpty { text += String(repeating: "    ", count: depth) + line }
        text += "\n"
    }

    /// Writes `head {`, the indented output of `body`, and `}`.
    mutating func block(_ head: String, _ body: (inout CodeWriter) -> Void) {
        line(head + " {")
        indented(body)
        line("}")
    }

    /// Indents the output of `body` by one level.
    mutating func indented(_ body: (inout CodeWriter) -> Void) {
        depth += 1
        body(&self)
        depth -= 1
    }

    /// Wraps the output of `body` in `if condition { … }`, or writes it unwrapped if `condition` is nil.
    mutating func when(_ condition: String?, _ body: (inout CodeWriter) -> Void) {
        if let condition { block("if \(condition)", body) } else { body(&self) }
    }

    /// Continues the previous block with `} head {`, for example with an `else` branch.
    mutating func otherwise(_ head: String, _ body: (inout CodeWriter) -> Void) {
        precondition(text.hasSuffix("}\n"), "an else needs a block before it")
        text.removeLast()
        text += " \(head) {\n"
        indented(body)
        line("}")
    }
}
