// Line editing on standard input and output with libedit. The library is loaded on first use, so the executable
// neither links against it nor requires it.
#pragma once

struct martlet_editor;

/// The handler of the Tab key. `head` is the line up to the cursor. The handler may call `martlet_editor_insert` or
/// `martlet_editor_show`.
typedef void (*martlet_completer)(void *context, const char *head);

/// Creates an editor for UTF-8 text. Returns NULL if libedit cannot be loaded or initialized.
struct martlet_editor *martlet_editor_create(const char *prompt, int history_max);
void martlet_editor_destroy(struct martlet_editor *editor);

/// Reads a line and adds it to the history unless it is blank. Ctrl-C discards the input and yields an empty line.
/// Returns 0 or a negated errno. On success, `*line` has no newline and is valid until the next call, or is NULL at
/// the end of the input.
int martlet_editor_read(struct martlet_editor *editor, martlet_completer complete, void *context, const char **line);

/// Inserts text at the cursor. Only a completer may call this function.
void martlet_editor_insert(struct martlet_editor *editor, const char *text);

/// Prints text below the line and then redraws the line. Only a completer may call this function.
void martlet_editor_show(struct martlet_editor *editor, const char *text);
