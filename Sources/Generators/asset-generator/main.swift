// asset-generator OUTPUT-FILE NAME=FILE...
//
// Generates `EmbeddedAssets.text(of:)`, which returns each UTF-8 file as a string literal. The compiler handles a
// literal of any size quickly, unlike the array of integers that SwiftPM's `embedInCode` generates.

internal import FoundationEssentials
internal import Glibc

/// Prints `text` and exits with a failure, which SwiftPM reports as a build error.
func fail(_ text: String) -> Never {
    print(text)
    exit(1)
}

/// Returns a Swift string literal that consists of printable ASCII characters.
func literal(_ text: String) -> String {
    var result = "\""
    for scalar in text.unicodeScalars {
        if (" "..."~").contains(scalar), scalar != "\"", scalar != "\\" {
            result.unicodeScalars.append(scalar)
        } else {
            result += "\\u{\(String(scalar.value, radix: 16))}"
        }
    }
    return result + "\""
}

let arguments = CommandLine.arguments
guard arguments.count >= 2 else { fail("usage: asset-generator OUTPUT-FILE NAME=FILE...") }
var code = "extension EmbeddedAssets {\n    static func literal(_ path: String) -> String? {\n"
code += "        switch path {\n"
for argument in arguments.dropFirst(2) {
    let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
    guard parts.count == 2 else { fail("\(argument) must have the form NAME=FILE") }
    do {
        let text = try String(contentsOfFile: parts[1], encoding: .utf8)
        code += "        case \(literal(parts[0])): \(literal(text))\n"
    } catch {
        fail("error: \(parts[1]) is not a readable UTF-8 file: \(error)")
    }
}
code += "        default: nil\n        }\n    }\n}\n"
// Writing an unchanged file would make SwiftPM recompile the console and link the executables again.
if FileManager.default.contents(atPath: arguments[1]) != Data(code.utf8) {
    try code.write(toFile: arguments[1], atomically: true, encoding: .utf8)
}
