#include "cyaml.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#define FUNCTIONS(X) \
    X(yaml_parser_initialize) X(yaml_parser_delete) X(yaml_parser_set_input_string) X(yaml_parser_set_encoding) \
    X(yaml_parser_parse) X(yaml_event_delete)

#define DECLARE(name) static __typeof__(name) *dl_##name;
FUNCTIONS(DECLARE)

static char load_error[512];

static void load(void) {
    void *library = dlopen("libyaml-0.so.2", RTLD_NOW | RTLD_LOCAL);
#define RESOLVE(name) && (dl_##name = (__typeof__(name) *)dlsym(library, #name))
    if (!(library FUNCTIONS(RESOLVE))) snprintf(load_error, sizeof load_error, "%s. Install libyaml-0-2", dlerror());
}

const char *cyaml_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return load_error[0] ? load_error : NULL;
}

struct cyaml_parser {
    yaml_parser_t state;
    yaml_event_t event;
    size_t length;
    uint8_t text[];
};

cyaml_parser *cyaml_make_parser(const uint8_t *text, size_t length) {
    cyaml_parser *parser = calloc(1, sizeof *parser + length);
    if (!parser || !dl_yaml_parser_initialize(&parser->state)) {
        free(parser);
        return NULL;
    }
    if (length) memcpy(parser->text, text, length);
    parser->length = length;
    dl_yaml_parser_set_input_string(&parser->state, parser->text, length);
    dl_yaml_parser_set_encoding(&parser->state, YAML_UTF8_ENCODING);
    return parser;
}

void cyaml_free_parser(cyaml_parser *parser) {
    dl_yaml_event_delete(&parser->event);
    dl_yaml_parser_delete(&parser->state);
    free(parser);
}

static struct cyaml_event error_event(const cyaml_parser *parser) {
    const char *problem = parser->state.problem ? parser->state.problem : "out of memory";
    size_t line = parser->state.problem_mark.line + 1;
    // For an invalid character, libyaml reports an offset instead of a line.
    if (parser->state.error == YAML_READER_ERROR) {
        line = 1;
        for (size_t i = 0; i < parser->state.problem_offset && i < parser->length; i++) line += parser->text[i] == '\n';
    }
    return (struct cyaml_event){CYAML_ERROR, line, .text = (const uint8_t *)problem, .length = strlen(problem)};
}

#define NAMES(member) (const char *)event->data.member.anchor, (const char *)event->data.member.tag

struct cyaml_event cyaml_next_event(cyaml_parser *parser) {
    yaml_event_t *event = &parser->event;
    while (true) {
        dl_yaml_event_delete(event);
        if (!dl_yaml_parser_parse(&parser->state, event)) return error_event(parser);
        size_t line = event->start_mark.line + 1;
        switch (event->type) {
        case YAML_STREAM_START_EVENT:
        case YAML_DOCUMENT_START_EVENT:
        case YAML_DOCUMENT_END_EVENT: continue;
        case YAML_NO_EVENT:
        case YAML_STREAM_END_EVENT: return (struct cyaml_event){CYAML_STREAM_END, line};
        case YAML_ALIAS_EVENT: return (struct cyaml_event){CYAML_ALIAS, line, (const char *)event->data.alias.anchor};
        case YAML_SCALAR_EVENT:
            return (struct cyaml_event){
                CYAML_SCALAR, line, NAMES(scalar), event->data.scalar.value, event->data.scalar.length,
                event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE};
        case YAML_SEQUENCE_START_EVENT: return (struct cyaml_event){CYAML_SEQUENCE_START, line, NAMES(sequence_start)};
        case YAML_MAPPING_START_EVENT: return (struct cyaml_event){CYAML_MAPPING_START, line, NAMES(mapping_start)};
        case YAML_SEQUENCE_END_EVENT:
        case YAML_MAPPING_END_EVENT: return (struct cyaml_event){CYAML_COLLECTION_END, line};
        }
    }
}
