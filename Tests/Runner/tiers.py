"""Reads Tests/tiers.toml, which assigns every test to a product and to a tier.

As a script, this module checks the table against the source tree, and prints the size of each tier of each product.
"""

import argparse
import ast
import pathlib
import re
import sys
import tomllib
import typing

ROOT = pathlib.Path(__file__).resolve().parents[2]
TABLE = "Tests/tiers.toml"
TIERS = ("core", "ci", "extended")
DEFAULT_TIER = "extended"
PROCESS_TESTS = pathlib.Path("Tests/Integration")
SWIFT_TEST_TARGETS = ("Tests/*Tests", "Tests/Unit/*/*Tests", "docs/examples/*/*Tests")
# The entries that are not files. The runner has one stage for each of these checks.
CHECKS = ("lint", "counts", "quick")
SIMULATE = "simulate "


def swift_targets(root=ROOT):
    """Returns the folders of the Swift test targets, relative to `root`."""
    paths = [path for pattern in SWIFT_TEST_TARGETS for path in root.glob(pattern) if path.is_dir()]
    return sorted(path.relative_to(root) for path in paths)


def process_modules(root=ROOT):
    """Returns the modules of the process tests, relative to `root`."""
    return sorted(path.relative_to(root) for path in (root / PROCESS_TESTS).rglob("test_*.py"))


def with_support_code(modules):
    """Returns the text of the modules, and of all modules of the package `support` that they import."""
    read, pending = {}, [ROOT / module for module in modules]
    while pending:
        path = pending.pop()
        if path in read or not path.is_file():
            continue
        read[path] = path.read_text()
        for package, names in re.findall(r"(?m)^\s*from (support[\w.]*) import (\([^)]*\)|.*)", read[path]):
            folder = ROOT / PROCESS_TESTS / package.replace(".", "/")
            pending += [folder.with_suffix(".py"), *(folder / f"{name}.py" for name in re.findall(r"\w+", names))]
    return "\n".join(read.values())


def programs_of(modules):
    """Returns the executables of the package that the Python modules can start, apart from `martlet`."""
    executables = re.findall(r'executable\(\s*"(\w+)"', (ROOT / "Package.swift").read_text())
    text = with_support_code(modules)
    return [name for name in executables if name[0].isupper() and f'"{name}"' in text]


def defines(path, names):
    """Whether a Swift test target defines a suite, or a Python module defines a class and a method of that class.

    The class may inherit the method from another class of the same module.
    """
    if path.is_dir():
        suite = re.compile(rf"\b(?:struct|class|enum) {re.escape('::'.join(names))}\b")
        return any(suite.search(file.read_text()) for file in path.rglob("*.swift"))
    defined = set()
    for node in ast.parse(path.read_text()).body:
        if isinstance(node, ast.ClassDef):
            bases = {ast.unparse(base) for base in node.bases}
            inherited = {member[1] for member in defined if member[0] in bases and member[1:]}
            own = {child.name for child in node.body if isinstance(child, ast.FunctionDef)}
            defined |= {(node.name,), *((node.name, method) for method in own | inherited)}
    return tuple(names) in defined


class Selection(typing.NamedTuple):
    """The tests of some tiers and products."""

    # For each Swift test target, a regular expression that matches the IDs of the selected tests.
    swift_targets: dict
    # The paths of the Python modules that have at least one selected test.
    modules: list
    # The arguments of each run of the simulator.
    seeds: list
    checks: list


class Table:
    """The table of the source tree `root`. The comment at the start of the table explains its entries."""

    def __init__(self, root=ROOT):
        self.root = root
        self.products = tomllib.loads((root / TABLE).read_text())
        # The entry, the product and the tier of each row, in the order of the table.
        self.rows = [
            (entry, product, tier)
            for product, lists in self.products.items()
            for tier in TIERS
            for entry in lists.get(tier, [])
        ]
        self.tiers = {entry: tier for entry, _, tier in self.rows}
        self.owners = {
            pathlib.Path(path): product for product, lists in self.products.items() for path in lists.get("paths", [])
        }
        # The paths of the Swift test targets and of the Python modules, by the names that the entries use.
        self.targets = {path.name: path for path in swift_targets(root)}
        self.modules = {str(path.relative_to(PROCESS_TESTS)): path for path in process_modules(root)}

    def product_of(self, path):
        """Returns the product that lists the path or its nearest parent folder, or None if no product does."""
        return next((self.owners[each] for each in (path, *path.parents) if each in self.owners), None)

    def tier_of(self, name):
        """Returns the tier of a test, whose name has the form of an entry. The most specific entry decides."""
        while name and name not in self.tiers:
            name = name.rpartition("::")[0]
        return self.tiers.get(name, DEFAULT_TIER)

    def swift_filter(self, target, tiers):
        """Returns a regular expression for the IDs of the target's tests that have one of the tiers."""
        is_selected = self.tier_of(target) in tiers
        exceptions = "|".join(
            entry.partition("::")[2]
            for entry, tier in self.tiers.items()
            if entry.startswith(f"{target}::") and (tier in tiers) != is_selected
        )
        if not exceptions:
            return rf"^{target}\."
        # The ID of a suite is `Target.Suite`, and the ID of a test continues with a slash.
        return rf"^{target}\.({'?!' if is_selected else '?:'}(?:{exceptions})(?:/|$))"

    def select(self, tiers, products):
        listed = [entry for entry, product, tier in self.rows if tier in tiers and product in products]
        partly_selected = {entry.partition("::")[0] for entry in listed}

        def selected(paths):
            return {
                name: path
                for name, path in paths.items()
                if self.product_of(path) in products and (self.tier_of(name) in tiers or name in partly_selected)
            }

        return Selection(
            swift_targets={name: self.swift_filter(name, tiers) for name in selected(self.targets)},
            modules=list(selected(self.modules).values()),
            seeds=[entry.removeprefix(SIMULATE) for entry in listed if entry.startswith(SIMULATE)],
            checks=[entry for entry in listed if entry in CHECKS],
        )

    def errors(self):
        """Returns a message for each stale or misplaced entry, and for each test that belongs to no product."""
        paths = {**self.targets, **self.modules}
        errors = [f"{path} belongs to no product." for path in paths.values() if self.product_of(path) is None]
        for product, lists in self.products.items():
            errors += [f"[{product}] has the unknown key '{key}'." for key in lists if key not in ("paths", *TIERS)]
            for path in map(pathlib.Path, lists.get("paths", [])):
                if self.owners[path] != product:
                    errors.append(f"{path} is listed by [{product}] and by [{self.owners[path]}].")
                if not any(test.is_relative_to(path) for test in paths.values()):
                    errors.append(f"[{product}] lists {path}, which contains no test.")
        seen = set()
        for entry, product, _ in self.rows:
            name, *nested = entry.split("::")
            if entry in seen:
                errors.append(f"{entry} is listed twice.")
            seen.add(entry)
            if entry in CHECKS or entry.startswith(SIMULATE):
                continue
            if name not in paths or nested and not defines(self.root / paths[name], nested):
                errors.append(f"[{product}] lists {entry}, which does not exist.")
            elif self.product_of(paths[name]) != product:
                errors.append(f"[{product}] lists {entry}, which belongs to [{self.product_of(paths[name])}].")
        return errors


def checked_table():
    """Returns the table of this source tree. Ends the process if the table has errors."""
    table = Table()
    if errors := table.errors():
        sys.exit("\n  ".join([f"{TABLE} does not match the source tree. Correct these entries:", *errors]))
    return table


def names_of(choices):
    """Returns an argparse type for a list of some of the `choices`, which are separated by commas or spaces."""

    def parse(text):
        names = text.replace(",", " ").split()
        if not names or not set(names) <= set(choices):
            raise argparse.ArgumentTypeError(f"expected one or more of {', '.join(choices)}, but got '{text}'")
        return names

    return parse


def main():
    table = checked_table()
    print(f"{'product':16}{'tier':10}{'Swift targets':>14}{'Python modules':>16}{'simulations':>13}  checks")
    for product in table.products:
        for tier in TIERS:
            targets, modules, seeds, checks = table.select([tier], [product])
            print(f"{product:16}{tier:10}{len(targets):14}{len(modules):16}{len(seeds):13}  {' '.join(checks)}")


if __name__ == "__main__":
    main()
