#ifndef MARTLET_CYAML_H
#define MARTLET_CYAML_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A wrapper around the event parser of libyaml. The library is loaded with dlopen on first use. */

/// Loads the library, once. Returns null on success, and otherwise the cause. Call it before any other function.
const char *cyaml_load(void);

typedef struct cyaml_parser cyaml_parser;

/// Returns a parser for a copy of the UTF-8 text, or null if allocation fails.
cyaml_parser *cyaml_make_parser(const uint8_t *text, size_t length);
void cyaml_free_parser(cyaml_parser *parser);

enum cyaml_event_kind {
    CYAML_ERROR,
    CYAML_STREAM_END,
    CYAML_SCALAR,
    CYAML_ALIAS,
    CYAML_SEQUENCE_START,
    CYAML_MAPPING_START,
    CYAML_COLLECTION_END,
};

/// An event. Its pointers are valid until the next call with the same parser.
struct cyaml_event {
    enum cyaml_event_kind kind;
    /// The line on which the event starts, from 1.
    size_t line;
    /// The anchor that a node defines or that an alias refers to, and the node's tag. Each is null if it is absent.
    const char *anchor, *tag;
    /// The value of a scalar, or the description of an error. A description contains no text of the input.
    const uint8_t *text;
    size_t length;
    /// True for a scalar that is neither quoted nor a block.
    bool is_plain;
};

/// Returns the next event. The start and the end of a document are skipped.
struct cyaml_event cyaml_next_event(cyaml_parser *parser);

#endif
