// Preloaded into a node to slow down system calls. Files in the directory MARTLET_SLOW_CALLS control it at run time:
//
//   sync    every fsync, fdatasync and syncfs first waits for the milliseconds in this file
//   lookup  every getaddrinfo that may query a name server does the same
//   write   so does every write to a file of the topic "blocked"
//
// A wait ends early when its file is removed.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static void delay(const char *name) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("MARTLET_SLOW_CALLS"), name);
    FILE *file = fopen(path, "r");
    if (!file) return;
    int milliseconds = 0;
    if (fscanf(file, "%d", &milliseconds) != 1) milliseconds = 0;
    fclose(file);
    for (; milliseconds > 0 && access(path, F_OK) == 0; milliseconds -= 50) usleep(50000);
}

static void delay_write(int descriptor) {
    char link[64], target[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, target, sizeof target - 1) > 0 && strstr(target, "/blocked-")) delay("write");
}

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int fsync(int descriptor) { return delay("sync"), NEXT(fsync)(descriptor); }
int fdatasync(int descriptor) { return delay("sync"), NEXT(fdatasync)(descriptor); }
int syncfs(int descriptor) { return delay("sync"), NEXT(syncfs)(descriptor); }

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    return delay_write(descriptor), NEXT(pwrite)(descriptor, bytes, count, offset);
}

ssize_t pwritev(int descriptor, const struct iovec *parts, int count, off_t offset) {
    return delay_write(descriptor), NEXT(pwritev)(descriptor, parts, count, offset);
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (hints && !(hints->ai_flags & AI_NUMERICHOST) && host && strcmp(host, "localhost") == 0) delay("lookup");
    return NEXT(getaddrinfo)(host, service, hints, found);
}
