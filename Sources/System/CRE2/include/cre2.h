#ifndef MARTLET_CRE2_H
#define MARTLET_CRE2_H

#include <stddef.h>
#include <stdint.h>

/* A C wrapper around RE2 for Swift. A compiled pattern is matched against the entire input. */

#ifdef __cplusplus
extern "C" {
#endif

typedef struct cre2_pattern cre2_pattern;

/* Compiles a pattern within `memory` bytes, with capture groups if `captures` is set. Never returns null: check
 * cre2_error. Release the result with cre2_free. */
cre2_pattern *cre2_make(const char *text, size_t length, int64_t memory, int captures);
void cre2_free(cre2_pattern *pattern);

/* Returns the compile error as a null-terminated string, or null if the pattern is valid. */
const char *cre2_error(const cre2_pattern *pattern);

/* Returns the size of the compiled program. Match time is bounded by this size times the input length. */
int32_t cre2_size(const cre2_pattern *pattern);

/* 1 if the pattern matches the whole text, else 0. */
int32_t cre2_matches(const cre2_pattern *pattern, const char *text, size_t length);

/* Returns the number of capture groups, excluding the whole match. */
int32_t cre2_group_count(const cre2_pattern *pattern);

/* Like cre2_matches, and writes the start and end of the first `count` groups, beginning with the whole match. A group
 * that did not participate gets -1. */
int32_t cre2_groups(
    const cre2_pattern *pattern, const char *text, size_t length, int32_t *bounds, int32_t count);

#ifdef __cplusplus
}
#endif

#endif
