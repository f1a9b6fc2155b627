#define _GNU_SOURCE
#include "cplatform.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

// MARK: Unix sockets

int martlet_socket_pair(int has_messages, int *first, int *second) {
    int ends[2], type = has_messages ? SOCK_SEQPACKET : SOCK_STREAM;
    if (socketpair(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) < 0) return -errno;
    *first = ends[0];
    *second = ends[1];
    return 0;
}

int martlet_duplicate(int descriptor) {
    int duplicate = fcntl(descriptor, F_DUPFD_CLOEXEC, MARTLET_SECOND_INHERITED + 1);
    return duplicate < 0 ? -errno : duplicate;
}

union descriptor_control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(int))];
};

int martlet_send_descriptor(int socket, int descriptor, uint8_t tag) {
    union descriptor_control control;
    memset(&control, 0, sizeof control);
    struct iovec part = {.iov_base = &tag, .iov_len = 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    control.header.cmsg_len = CMSG_LEN(sizeof(int));
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(&control.header), &descriptor, sizeof descriptor);
    return sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) < 0 ? -errno : 0;
}

int martlet_receive_descriptor(int socket, uint8_t *tag) {
    union descriptor_control control;
    struct iovec part = {.iov_base = tag, .iov_len = 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t count = recvmsg(socket, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (count <= 0) return count < 0 ? -errno : -EPIPE;
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    if (!header || header->cmsg_type != SCM_RIGHTS || header->cmsg_len < CMSG_LEN(sizeof(int))) return -EMFILE;
    int descriptor;
    memcpy(&descriptor, CMSG_DATA(header), sizeof descriptor);
    return descriptor;
}

// MARK: The parent process

static int spawn_with(char *const *arguments, char *const *environment, int first, int second) {
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t none;
    sigemptyset(&none);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    int code = posix_spawn_file_actions_adddup2(&actions, first, MARTLET_FIRST_INHERITED);
    if (code == 0) code = posix_spawn_file_actions_adddup2(&actions, second, MARTLET_SECOND_INHERITED);
    if (code == 0) code = posix_spawn_file_actions_addclosefrom_np(&actions, MARTLET_SECOND_INHERITED + 1);
    pid_t child = 0;
    // The kernel resolves this link to the running executable, whatever has happened to its path.
    if (code == 0) code = posix_spawn(&child, "/proc/self/exe", &actions, &attributes, arguments, environment);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return code == 0 ? child : -code;
}

int martlet_spawn_self(char *const *arguments, char *const *environment, int first, int second) {
    // The duplicate has a higher number than both targets, so moving the first socket cannot overwrite it.
    int duplicate = martlet_duplicate(second);
    if (duplicate < 0) return duplicate;
    int result = spawn_with(arguments, environment, first, duplicate);
    close(duplicate);
    return result;
}

int martlet_poll_child(int child, int *code) {
    int status = 0, result = waitpid(child, &status, WNOHANG);
    if (result <= 0) return result < 0 ? -errno : 0;
    *code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    return 1;
}

int64_t martlet_anonymous_bytes(int process) {
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/statm", process);
    FILE *file = fopen(path, "re");
    if (!file) return -errno;
    long total = 0, resident = 0, shared = 0;
    int found = fscanf(file, "%ld %ld %ld", &total, &resident, &shared);
    fclose(file);
    if (found != 3) return -EIO;
    return resident > shared ? (int64_t)(resident - shared) * sysconf(_SC_PAGESIZE) : 0;
}

// MARK: The child process

int martlet_end_with_parent(void) { return prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 ? -errno : 0; }

int martlet_volunteer_for_oom_kill(void) {
    int descriptor = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (descriptor < 0) return -errno;
    int result = write(descriptor, "1000", 4) < 0 ? -errno : 0;
    close(descriptor);
    return result;
}
