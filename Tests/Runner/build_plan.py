"""Reads the commands that SwiftPM has planned, so that the edit build and the mutants can run single commands."""

import json
import re
from pathlib import Path

TEST_PRODUCT = "martletPackageTests"
# The options of a compile command that name or produce files, and the number of values of each option.
FILE_OPTIONS = {
    **dict.fromkeys(["-c", "-output-file-map", "-emit-module-path", "-index-store-path", "-emit-objc-header-path"], 1),
    **dict.fromkeys(["-emit-module", "-emit-dependencies", "-emit-objc-header", "-serialize-diagnostics"], 0),
    **dict.fromkeys(["-incremental", "-enable-batch-mode", "-parseable-output"], 0),
    "-num-threads": 1,
}


def commands(manifest):
    """Yields the shell commands of a build manifest. Each command has `inputs`, `outputs` and `args`."""
    for block in Path(manifest).read_text().partition("\ncommands:\n")[2].split("\n\n"):
        if "\n    tool: shell\n" in block:
            properties = re.findall(r"(?m)^    (inputs|outputs|args): (.*)$", block)
            yield {key: json.loads(value) for key, value in properties}


def value_of(option, command):
    return command[command.index(option) + 1]


def without_inputs_and_outputs(command):
    """Returns a compile command without its source files and without the options that write files."""
    kept, remaining = [], list(command)
    while remaining:
        argument = remaining.pop(0)
        if argument in FILE_OPTIONS:
            del remaining[: FILE_OPTIONS[argument]]
        else:
            kept.append(argument)
    return kept


def target_name(path):
    """Returns the name in Package.swift of the target that produces a .swiftmodule file or an executable."""
    return re.sub(r"^_Martlet_?", "", Path(path).stem)


def swift_modules(manifest):
    """Returns the Swift modules of a build manifest by their names, without the generators and the test entry point."""
    planned = list(commands(manifest))
    generators = [each for each in planned if "/plugins/outputs/" in each["outputs"][0]]
    links = {Path(each["outputs"][0]).stem: each["args"] for each in planned if "-emit-executable" in each["args"]}
    modules = {}
    for command in planned:
        inputs, interface = command["inputs"], command["outputs"][-1]
        name, sources = target_name(interface), [path for path in inputs if path.endswith(".swift")]
        if not re.search(r"/Modules/\w+\.swiftmodule$", interface):
            continue
        derived = [path for path in sources if "/.build/" in path]
        folders = (each for path in sources if path not in derived for each in Path(path).parents if each.name == name)
        if not (folder := next(folders, None)):
            continue
        is_test = name.endswith("Tests")
        modules[name] = {
            "folder": str(folder),
            "derived_sources": derived,
            "generators": [each for each in generators if each["outputs"][0] in derived],
            # A test target that imports an executable's module has the executable as its input.
            "imports": [
                target_name(path) for path in inputs if path.endswith(".swiftmodule") or Path(path).name in links
            ],
            "c_objects": [path for path in inputs if path.endswith(".o")],
            "compile": without_inputs_and_outputs(command["args"]),
            "interface": interface,
            "objects": command["outputs"][:-1],
            "is_test": is_test,
            "link": links.get(TEST_PRODUCT if is_test else name),
        }
    return modules
