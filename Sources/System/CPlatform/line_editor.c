#define _GNU_SOURCE
#include "line_editor.h"

#include <dlfcn.h>
#include <errno.h>
#include <histedit.h>
#include <locale.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIBEDIT_FUNCTIONS(X) \
    X(el_init) X(el_end) X(el_set) X(el_get) X(el_gets) X(el_line) X(el_insertstr) \
    X(history_init) X(history_end) X(history)

static struct {
#define DECLARE(name) __typeof__(name) *name;
    LIBEDIT_FUNCTIONS(DECLARE)
    bool is_loaded;
} libedit;

struct martlet_editor {
    EditLine *state;
    History *history;
    char *prompt;
    char *line;
    martlet_completer complete;
    void *context;
    /// The display action that the current completion requires, as a CC_ constant.
    unsigned char redraw;
    bool is_discarded;
};

/// The key bindings that differ from libedit's emacs mode.
static const char *const bindings[][2] = {
    {"^I", "martlet-complete"},       {"^C", "martlet-discard"},   {"^W", "ed-delete-prev-word"},
    {"^U", "vi-kill-line-prev"},      {"\\e[1~", "ed-move-to-beg"}, {"\\e[7~", "ed-move-to-beg"},
    {"\\e[3~", "ed-delete-next-char"}, {"\\e[4~", "ed-move-to-end"}, {"\\e[8~", "ed-move-to-end"},
};

static void load(void) {
    void *library = dlopen("libedit.so.2", RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) return;
#define RESOLVE(name) if ((libedit.name = (__typeof__(name) *)dlsym(library, #name)) == NULL) return;
    LIBEDIT_FUNCTIONS(RESOLVE)
    // libedit decodes input according to the locale, and drops non-ASCII bytes in the default locale.
    if (setlocale(LC_CTYPE, "C.UTF-8") == NULL) setlocale(LC_CTYPE, "");
    libedit.is_loaded = true;
}

static struct martlet_editor *editor_of(EditLine *state) {
    void *editor = NULL;
    libedit.el_get(state, EL_CLIENTDATA, &editor);
    return editor;
}

static char *prompt_of(EditLine *state) { return editor_of(state)->prompt; }

static unsigned char complete_line(EditLine *state, int key) {
    (void)key;
    struct martlet_editor *editor = editor_of(state);
    const LineInfo *line = libedit.el_line(state);
    char *head = strndup(line->buffer, (size_t)(line->cursor - line->buffer));
    if (head == NULL) return CC_ERROR;
    editor->redraw = CC_NORM;
    editor->complete(editor->context, head);
    free(head);
    return editor->redraw;
}

static unsigned char discard_line(EditLine *state, int key) {
    (void)key;
    editor_of(state)->is_discarded = true;
    fputs("^C\n", stdout);
    return CC_NEWLINE;
}

struct martlet_editor *martlet_editor_create(const char *prompt, int history_max) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    struct martlet_editor *editor = libedit.is_loaded ? calloc(1, sizeof *editor) : NULL;
    if (editor == NULL) return NULL;
    editor->prompt = strdup(prompt);
    editor->history = libedit.history_init();
    EditLine *state = editor->state = libedit.el_init("martlet", stdin, stdout, stderr);
    if (editor->prompt == NULL || editor->history == NULL || state == NULL) {
        martlet_editor_destroy(editor);
        return NULL;
    }
    HistEvent event;
    libedit.history(editor->history, &event, H_SETSIZE, history_max);
    libedit.el_set(state, EL_CLIENTDATA, editor);
    libedit.el_set(state, EL_PROMPT, prompt_of);
    libedit.el_set(state, EL_EDITOR, "emacs");
    libedit.el_set(state, EL_HIST, libedit.history, editor->history);
    libedit.el_set(state, EL_ADDFN, "martlet-complete", "Complete the word", complete_line);
    libedit.el_set(state, EL_ADDFN, "martlet-discard", "Discard the line", discard_line);
    // While a line is edited, Ctrl-C must arrive as a key instead of raising SIGINT.
    libedit.el_set(state, EL_SETTY, "-d", "-isig", NULL);
    for (size_t index = 0; index < sizeof bindings / sizeof *bindings; index++) {
        libedit.el_set(state, EL_BIND, bindings[index][0], bindings[index][1], NULL);
    }
    return editor;
}

void martlet_editor_destroy(struct martlet_editor *editor) {
    if (editor->state != NULL) libedit.el_end(editor->state);
    if (editor->history != NULL) libedit.history_end(editor->history);
    free(editor->prompt);
    free(editor->line);
    free(editor);
}

int martlet_editor_read(struct martlet_editor *editor, martlet_completer complete, void *context, const char **line) {
    editor->complete = complete;
    editor->context = context;
    editor->is_discarded = false;
    *line = NULL;
    // Enter raw mode before the prompt appears, so that the terminal does not echo or interpret early input.
    libedit.el_set(editor->state, EL_PREP_TERM, 1);
    int count = 0;
    const char *text = libedit.el_gets(editor->state, &count);
    int error = errno;
    if (editor->is_discarded) text = "";
    if (text == NULL) fputc('\n', stdout);
    fflush(stdout);
    if (text == NULL) return count < 0 ? -error : 0;

    free(editor->line);
    editor->line = strndup(text, strcspn(text, "\n"));
    if (editor->line == NULL) return -ENOMEM;
    HistEvent event;
    bool is_blank = editor->line[strspn(editor->line, " \t")] == '\0';
    if (!is_blank) libedit.history(editor->history, &event, H_ENTER, editor->line);
    *line = editor->line;
    return 0;
}

void martlet_editor_insert(struct martlet_editor *editor, const char *text) {
    editor->redraw = libedit.el_insertstr(editor->state, text) == 0 ? CC_REFRESH : CC_ERROR;
}

void martlet_editor_show(struct martlet_editor *editor, const char *text) {
    printf("\n%s\n", text);
    editor->redraw = CC_REDISPLAY;
}
