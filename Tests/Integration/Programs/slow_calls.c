// Preloaded into a node to slow down or fail system calls. Files in the directory MARTLET_SLOW_CALLS control it:
//
//   sync      every fsync, fdatasync and syncfs first waits for the milliseconds in this file
//   lookup    every getaddrinfo that may query a name server does the same
//   write     so does every write to a file of the topic "blocked"
//   metadata  so does every write to the metadata log
//   firewall  every new IPv4 connection to the port in this file fails
//
// A wait ends early when its file is removed.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

// Returns the number in a control file, or 0 if the file does not exist.
static int number_in(const char *name) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("MARTLET_SLOW_CALLS"), name);
    FILE *file = fopen(path, "r");
    if (!file) return 0;
    int number = 0;
    if (fscanf(file, "%d", &number) != 1) number = 0;
    fclose(file);
    return number;
}

static void delay(const char *name) {
    for (int milliseconds = number_in(name); milliseconds > 0 && number_in(name); milliseconds -= 50) usleep(50000);
}

static void delay_write(int descriptor) {
    char link[64], target[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, target, sizeof target - 1) <= 0) return;
    if (strstr(target, "/blocked-")) delay("write");
    if (strstr(target, "/__cluster_metadata-0/")) delay("metadata");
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

int connect(int descriptor, __CONST_SOCKADDR_ARG address, socklen_t length) {
    const struct sockaddr_in *target = address.__sockaddr_in__;
    if (target->sin_family == AF_INET && ntohs(target->sin_port) == number_in("firewall")) {
        errno = EHOSTUNREACH;
        return -1;
    }
    return NEXT(connect)(descriptor, address, length);
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (hints && !(hints->ai_flags & AI_NUMERICHOST) && host && strcmp(host, "localhost") == 0) delay("lookup");
    return NEXT(getaddrinfo)(host, service, hints, found);
}
