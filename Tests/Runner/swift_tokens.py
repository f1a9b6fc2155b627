"""A Swift tokenizer that is sufficient to find a piece of code regardless of its formatting and its comments."""

import re
from typing import NamedTuple

# Matches a token, a line comment, or the opening delimiter of a block comment or of a string literal.
LEXEME = re.compile(
    r'//.*|/\*|(?P<hashes>#*)(?P<quotes>"""|")|[\w$]+|\.\.[.<]|(?:[-+*%<>=!&|^~?]|/(?![/*]))+|\S', re.ASCII
)
COMMENT_DELIMITER = re.compile(r"/\*|\*/")
DECLARATION_KEYWORDS = {"func", "struct", "class", "enum", "extension"}
NESTING = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}


class Token(NamedTuple):
    """A token and its range of characters in the source text. A string literal is a single token."""

    text: str
    start: int
    end: int


def tokenize(source, position=0):
    """Yields the tokens of `source` from `position`. An unterminated literal or comment extends to the end."""
    while lexeme := LEXEME.search(source, position):
        position = lexeme.end()
        if lexeme[0] == "/*":
            position = end_of_comment(source, position)
        elif not lexeme[0].startswith("//"):
            if lexeme["quotes"]:
                position = end_of_string(source, position, lexeme["quotes"], lexeme["hashes"])
            yield Token(source[lexeme.start() : position], lexeme.start(), position)


def end_of_comment(source, position):
    depth = 1
    for delimiter in COMMENT_DELIMITER.finditer(source, position):
        depth += 1 if delimiter[0] == "/*" else -1
        if depth == 0:
            return delimiter.end()
    return len(source)


def end_of_string(source, position, quotes, hashes):
    escape_or_end = re.compile(rf"\\{hashes}(.)|{quotes}{hashes}", re.DOTALL)
    while found := escape_or_end.search(source, position):
        position = found.end()
        if found[1] is None:
            return position
        if found[1] == "(":
            # An interpolation contains code, which may contain further string literals.
            closing = closing_bracket(tokenize(source, position))
            position = closing.end if closing else len(source)
    return len(source)


def closing_bracket(tokens):
    """Consumes the tokens that follow an opening bracket, and returns the matching bracket, or None if it is missing."""
    depth = 1
    for token in tokens:
        depth += NESTING.get(token.text, 0)
        if depth == 0:
            return token
    return None


def bodies(tokens, name):
    """Yields the character range of the body of every function, type and extension with the given name."""
    for index in range(1, len(tokens)):
        if tokens[index].text != name or tokens[index - 1].text not in DECLARATION_KEYWORDS:
            continue
        remaining = iter(tokens[index:])
        for token in remaining:
            if token.text == "(":
                # A default argument may be a closure, whose braces are not the function's body.
                closing_bracket(remaining)
            elif token.text == "{":
                if closing := closing_bracket(remaining):
                    yield range(token.start, closing.end)
                break
            elif token.text in ("}", "func", "var"):
                # A protocol requirement has no body.
                break
