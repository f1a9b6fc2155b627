/// The part of a declaration that precedes its body, joined into one line.
struct DeclarationHeader {
    let indent: Int
    /// The header. It includes the initial value of a property only if the value determines the property's type.
    private(set) var text = ""
    /// The number of source lines that the header occupies.
    private(set) var lineCount = 0
    /// The contents of a body that is on the same line as the header.
    private(set) var inlineBody = ""
    /// The characters of `text` that are outside parentheses and brackets.
    private var outerText = ""
    private var hasBody = false
    private let lines: ArraySlice<Substring>

    /// Reads the header that starts in the first of `lines`.
    init(_ lines: ArraySlice<Substring>, indent: Int) {
        (self.lines, self.indent) = (lines, indent)
        var depth = 0
        for line in lines {
            let content = line.dropFirst(line.indentation)
            let isContinuation =
                depth > 0 || line.indentation > indent || content.hasPrefix("{")
                || content.hasPrefix("where ") || content.hasPrefix(">")
            guard lineCount == 0 || isContinuation else { break }
            lineCount += 1
            // The result does not depend on where the formatter breaks lines.
            if let last = text.last, !"([<".contains(last), !")]>.".contains(content.first ?? ")") {
                text += " "
                outerText += " "
            }
            guard append(content, depth: &depth) else { break }
        }
        text.replace(",]", with: "]")
        while text.last == " " { text.removeLast() }
    }

    /// Appends a line without its comment. Returns false if the header ends in that line.
    private mutating func append(_ line: Substring, depth: inout Int) -> Bool {
        var isInString = false
        for index in line.indices {
            let character = line[index]
            if character == "\"", text.last != "\\" { isInString.toggle() }
            if !isInString {
                if character == "/", line[index...].hasPrefix("//") { return true }
                if depth == 0, character == "{" {
                    hasBody = true
                    inlineBody = String(line[index...].dropFirst(2).dropLast(2))
                    return false
                }
                if depth == 0, character == "=", isPropertyWithType { return false }
                if character == "(" || character == "[" { depth += 1 }
                if depth == 0 { outerText.append(character) }
                if character == ")" || character == "]" { depth -= 1 }
            }
            text.append(character)
        }
        return true
    }

    private var isPropertyWithType: Bool {
        let words = outerText.split(separator: " ")
        return (words.contains("var") || words.contains("let")) && outerText.contains(":")
    }

    var isOnlyAttributes: Bool {
        text.hasPrefix("@") && outerText.split(separator: " ").allSatisfy { $0.hasPrefix("@") }
    }

    /// True if a function throws. The effects of its parameters and of its result do not count.
    var declaresThrows: Bool {
        outerText.split(separator: " ").prefix { $0 != "->" }.contains("throws")
    }

    /// Returns the accessors of a property or a subscript as a protocol would state them, such as ` { get set }`.
    func accessors(isSetterHidden: Bool) -> String {
        guard hasBody else { return isSetterHidden ? " { get }" : " { get set }" }
        let body = lines.dropFirst(lineCount).prefix { $0.isEmpty || $0.indentation > indent }
        let starts =
            inlineBody.isEmpty ? body.filter { $0.indentation == indent + 4 } : [inlineBody[...]]
        let words = starts.flatMap { $0.prefix { $0 != "{" && $0 != "(" }.split(separator: " ") }
        let isSettable = words.contains { ["set", "_modify", "didSet", "willSet"].contains($0) }
        let effects = words.contains("get") ? words.filter { $0 == "async" || $0 == "throws" } : []
        let all = ["get"] + effects + (isSettable && !isSetterHidden ? ["set"] : [])
        return " { \(all.joined(separator: " ")) }"
    }
}

extension Substring {
    /// The number of spaces at the start of the line.
    var indentation: Int { utf8.prefix { $0 == UInt8(ascii: " ") }.count }
}
