// A preloaded library that lets a node under Valgrind start its child process.
//
// The node spawns /proc/self/exe, which the kernel resolves to Valgrind's tool. Valgrind corrects that link only for
// readlink.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <spawn.h>
#include <string.h>
#include <unistd.h>

int posix_spawn(pid_t *child, const char *path, const posix_spawn_file_actions_t *actions,
                const posix_spawnattr_t *attributes, char *const arguments[], char *const environment[]) {
    char executable[PATH_MAX] = {0};
    if (strcmp(path, "/proc/self/exe") == 0) {
        if (readlink(path, executable, sizeof executable - 1) < 0) return errno;
        path = executable;
    }
    typeof(posix_spawn) *spawn = dlsym(RTLD_NEXT, "posix_spawn");
    return spawn(child, path, actions, attributes, arguments, environment);
}
