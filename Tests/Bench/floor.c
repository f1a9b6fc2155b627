// What this machine must pay for a gigabyte, whoever the broker is: the floor that `make bench` compares with.
//
//   floor produce DIRECTORY MEGABYTES   recv -> CRC-32C -> pwrite, in pieces of 256 KiB
//   floor fetch DIRECTORY MEGABYTES     sendfile of a hot file, in pieces of 256 KiB
//   floor polled DIRECTORY MEGABYTES    a fetch as a consumer has it: 6 MiB of six hot logs for each question, in the
//                                       cheapest way known, and then it looks at them before it asks again
//   floor batched DIRECTORY MEGABYTES   a produce as a producer has it: a batch for each of six logs in each request, which
//                                       is answered; it makes the next one meanwhile, and takes longer for that
//   floor sync DIRECTORY TIMES          three writers at once: 1 KiB, fdatasync, and again; prints the p99 in ms
//   floor record DIRECTORY TIMES        one record at a time, 2,000 each second, on three nodes; in microseconds each
//   floor replicas DIRECTORY MEGABYTES  pieces of 256 KiB, durable on three nodes before the next one
//
// All but `sync` over loopback, to or from child processes, with cubic at both ends. Prints one line of JSON: seconds of
// processor time of the broker's part for each 10^9 bytes, of three processes for `record` and `replicas`. Whatever the
// kernel does for the file and the socket on behalf of that part is in it, as it is in a broker's figure.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "ccrc.h"

enum { PIECE = 256 << 10 };

static void fail(const char *what) {
    fprintf(stderr, "floor: %s: %s\n", what, strerror(errno));
    exit(1);
}

static double seconds_now(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec + now.tv_nsec / 1e9;
}

static double seconds(struct timeval value) { return value.tv_sec + value.tv_usec / 1e6; }

static int tcp_socket(void) {
    int made = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (made < 0) fail("socket");
    int one = 1;
    setsockopt(made, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    // Where cubic is missing the kernel's choice stays, for both sides.
    setsockopt(made, IPPROTO_TCP, TCP_CONGESTION, "cubic", 5);
    return made;
}

static int listen_on_loopback(struct sockaddr_in *address) {
    int listener = tcp_socket();
    *address = (struct sockaddr_in){
        .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof *address;
    if (bind(listener, (struct sockaddr *)address, length) < 0) fail("bind");
    if (listen(listener, 1) < 0) fail("listen");
    if (getsockname(listener, (struct sockaddr *)address, &length) < 0) fail("getsockname");
    return listener;
}

static int open_file(const char *directory) {
    char path[4096];
    snprintf(path, sizeof path, "%s/floor.data", directory);
    int file = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file < 0) fail(path);
    unlink(path);
    return file;
}

static void write_all(int descriptor, const char *bytes, size_t count, off_t offset) {
    while (count > 0) {
        ssize_t done = offset < 0 ? write(descriptor, bytes, count)
                                  : pwrite(descriptor, bytes, count, offset);
        if (done < 0 && errno == EINTR) continue;
        if (done <= 0) fail("write");
        bytes += done;
        count -= (size_t)done;
        if (offset >= 0) offset += done;
    }
}

static size_t read_piece(int descriptor, char *bytes, size_t count) {
    size_t got = 0;
    while (got < count) {
        ssize_t done = read(descriptor, bytes + got, count - got);
        if (done < 0 && errno == EINTR) continue;
        if (done < 0) fail("read");
        if (done == 0) break;
        got += (size_t)done;
    }
    return got;
}

// The peer: sends or swallows `total` bytes, then ends.
static void be_peer(const struct sockaddr_in *address, int sends, int64_t total) {
    int socket = tcp_socket();
    if (connect(socket, (const struct sockaddr *)address, sizeof *address) < 0) fail("connect");
    char *piece = calloc(1, PIECE);
    for (int64_t done = 0; done < total;) {
        if (sends) {
            write_all(socket, piece, PIECE, -1);
            done += PIECE;
        } else {
            size_t got = read_piece(socket, piece, PIECE);
            if (got == 0) break;
            done += (int64_t)got;
        }
    }
    _exit(0);
}

static uint32_t receive(int socket, int file, int64_t total) {
    char *piece = malloc(PIECE);
    uint32_t sum = 0;
    for (int64_t at = 0; at < total; at += PIECE) {
        if (read_piece(socket, piece, PIECE) != PIECE) fail("the peer ended early");
        sum ^= martlet_crc32c(0, piece, PIECE);
        write_all(file, piece, PIECE, at);
    }
    return sum;
}

static void send_hot(int socket, int file, int64_t total) {
    for (off_t at = 0; at < total;) {
        ssize_t sent = sendfile(socket, file, &at, PIECE);
        if (sent < 0 && errno == EINTR) continue;
        if (sent <= 0) fail("sendfile");
    }
}

static double cpu_of(const struct rusage *used) { return seconds(used->ru_utime) + seconds(used->ru_stime); }

static int connect_to(const struct sockaddr_in *address) {
    int socket = tcp_socket();
    if (connect(socket, (const struct sockaddr *)address, sizeof *address) < 0) fail("connect");
    return socket;
}

// A log grows by batches of any length, which leaves its pages in smaller folios than whole pieces do.
enum { LOGS = 6, BATCH = 115000, SHARE = 1 << 20, QUESTION = 100, LOOK_MICROSECONDS = 2000 };

static void stay_busy(int microseconds) {
    double end = seconds_now() + microseconds / 1e6;
    while (seconds_now() < end) continue;
}

static void be_consumer(const struct sockaddr_in *address, int questions) {
    int socket = connect_to(address);
    char question[QUESTION] = {0}, *answer = malloc(LOGS * SHARE);
    for (int turn = 0; turn < questions; turn++) {
        write_all(socket, question, sizeof question, -1);
        if (read_piece(socket, answer, LOGS * SHARE) != LOGS * SHARE) fail("the answer ended early");
        stay_busy(LOOK_MICROSECONDS);
    }
    _exit(0);
}

static void send_share(int socket, int file, off_t at, const int *ends) {
    ssize_t inside = splice(file, &at, ends[1], NULL, SHARE, 0);
    if (inside != SHARE) fail("splice from a file");
    while (inside > 0) {
        ssize_t sent = splice(ends[0], NULL, socket, NULL, (size_t)inside, SPLICE_F_MORE);
        if (sent <= 0) fail("splice to a socket");
        inside -= sent;
    }
}

static int measure_polled(const char *directory, int megabytes) {
    int files[LOGS], ends[2], questions = (int)((int64_t)megabytes * 1000000 / (LOGS * SHARE));
    char *batch = calloc(1, BATCH), question[QUESTION];
    for (int n = 0; n < LOGS; n++) files[n] = open_file(directory);
    for (off_t at = 0; at < (off_t)questions * SHARE; at += BATCH) {
        for (int n = 0; n < LOGS; n++) write_all(files[n], batch, BATCH, at);
    }
    if (pipe2(ends, O_CLOEXEC) < 0 || fcntl(ends[1], F_SETPIPE_SZ, SHARE) < 0) fail("pipe");
    struct sockaddr_in address;
    int listener = listen_on_loopback(&address);
    pid_t child = fork();
    if (child < 0) fail("fork");
    if (child == 0) be_consumer(&address, questions);
    int socket = accept(listener, NULL, NULL);
    if (socket < 0) fail("accept");
    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    for (off_t turn = 0; turn < questions; turn++) {
        if (read_piece(socket, question, QUESTION) != QUESTION) fail("no question");
        for (int n = 0; n < LOGS; n++) send_share(socket, files[n], turn * SHARE, ends);
    }
    getrusage(RUSAGE_SELF, &after);
    int status = 0;
    waitpid(child, &status, 0);
    double gigabytes = (double)questions * LOGS * SHARE / 1e9;
    printf("{\"what\": \"polled\", \"cpu\": %.4f}\n", (cpu_of(&after) - cpu_of(&before)) / gigabytes);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : 1;
}

// A producer fills its buffer (`buffer.memory`) round and round, a request in about half a millisecond.
enum { REQUEST = LOGS * BATCH, BUFFERED = (32 << 20) / REQUEST, MAKE_MICROSECONDS = 500, ANSWER = 70 };

static void be_batching_producer(const struct sockaddr_in *address, int requests) {
    int socket = connect_to(address);
    char answer[ANSWER], *buffer = malloc((size_t)BUFFERED * REQUEST);
    for (int turn = 0; turn < requests + BUFFERED; turn++) {
        char *request = buffer + turn % BUFFERED * REQUEST;
        if (turn >= BUFFERED) write_all(socket, request, REQUEST, -1);
        memset(request, turn, REQUEST);
        if (turn < BUFFERED) continue;
        stay_busy(MAKE_MICROSECONDS);
        if (read_piece(socket, answer, ANSWER) != ANSWER) fail("no answer");
    }
    _exit(0);
}

static int measure_batched(const char *directory, int megabytes) {
    int files[LOGS], requests = (int)((int64_t)megabytes * 1000000 / REQUEST);
    for (int n = 0; n < LOGS; n++) {
        files[n] = open_file(directory);
        // Cheaper where it can be had.
        fallocate(files[n], FALLOC_FL_KEEP_SIZE, 0, (off_t)requests * BATCH);
    }
    struct sockaddr_in address;
    int listener = listen_on_loopback(&address);
    pid_t child = fork();
    if (child < 0) fail("fork");
    if (child == 0) be_batching_producer(&address, requests);
    int socket = accept(listener, NULL, NULL);
    if (socket < 0) fail("accept");
    char *batch = malloc(BATCH);
    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    for (off_t turn = 0; turn < requests; turn++) {
        for (int n = 0; n < LOGS; n++) {
            if (read_piece(socket, batch, BATCH) != BATCH) fail("the request ended early");
            uint32_t sum = martlet_crc32c(0, batch + sizeof sum, BATCH - sizeof sum);
            memcpy(batch, &sum, sizeof sum);
            write_all(files[n], batch, BATCH, turn * BATCH);
        }
        write_all(socket, batch, ANSWER, -1);
    }
    getrusage(RUSAGE_SELF, &after);
    int status = 0;
    waitpid(child, &status, 0);
    double gigabytes = (double)requests * REQUEST / 1e9;
    printf("{\"what\": \"batched\", \"cpu\": %.4f}\n", (cpu_of(&after) - cpu_of(&before)) / gigabytes);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : 1;
}

// What three nodes must pay for replication, by the fewest calls that it needs: the leader receives, writes and passes
// on, two followers receive, write and answer, and the leader answers. Everybody blocks in the read that comes next.
enum { FOLLOWERS = 2 };
typedef struct {
    const char *directory;
    size_t size;
    int times, rate;
    // On all three before the answer.
    int is_durable;
} Replicated;

// Whoever receives a piece looks at its checksum.
static void keep(const Replicated *what, int file, char *piece, off_t at) {
    uint32_t sum = martlet_crc32c(0, piece + sizeof sum, what->size - sizeof sum);
    memcpy(piece, &sum, sizeof sum);
    write_all(file, piece, what->size, at);
}

static void make_durable(const Replicated *what, int file) {
    if (what->is_durable && fdatasync(file) < 0) fail("fdatasync");
}

static void be_follower(const struct sockaddr_in *address, const Replicated *what) {
    int socket = connect_to(address), file = open_file(what->directory);
    char *piece = malloc(what->size);
    for (off_t at = 0; read_piece(socket, piece, what->size) == what->size; at += (off_t)what->size) {
        keep(what, file, piece, at);
        make_durable(what, file);
        write_all(socket, piece, ANSWER, -1);
    }
    _exit(0);
}

static void be_producer(const struct sockaddr_in *address, const Replicated *what) {
    int socket = connect_to(address);
    char *piece = calloc(1, what->size), answer[ANSWER];
    double began = seconds_now();
    prctl(PR_SET_TIMERSLACK, 1UL);
    for (int turn = 0; turn < what->times; turn++) {
        double rest = what->rate ? began + (double)turn / what->rate - seconds_now() : 0;
        if (rest > 0) nanosleep(&(struct timespec){.tv_nsec = (long)(rest * 1e9)}, NULL);
        write_all(socket, piece, what->size, -1);
        if (read_piece(socket, answer, ANSWER) != ANSWER) fail("no answer");
    }
    _exit(0);
}

static void lead(const Replicated *what, int producer, const int *followers, int file) {
    char *piece = malloc(what->size), answer[ANSWER];
    for (off_t at = 0; read_piece(producer, piece, what->size) == what->size; at += (off_t)what->size) {
        keep(what, file, piece, at);
        for (int n = 0; n < FOLLOWERS; n++) write_all(followers[n], piece, what->size, -1);
        make_durable(what, file);
        for (int n = 0; n < FOLLOWERS; n++) {
            if (read_piece(followers[n], answer, ANSWER) != ANSWER) fail("a follower ended early");
        }
        write_all(producer, answer, ANSWER, -1);
    }
}

static int accept_child(int listener, pid_t child) {
    int socket = accept(listener, NULL, NULL);
    if (socket < 0 || child < 0) fail("a child");
    return socket;
}

// Seconds of processor time of the three nodes together.
static double replicate(const Replicated *what) {
    struct sockaddr_in address;
    int listener = listen_on_loopback(&address), file = open_file(what->directory), followers[FOLLOWERS];
    pid_t children[FOLLOWERS + 1];
    for (int n = 0; n < FOLLOWERS; n++) {
        if ((children[n] = fork()) == 0) be_follower(&address, what);
        followers[n] = accept_child(listener, children[n]);
    }
    if ((children[FOLLOWERS] = fork()) == 0) be_producer(&address, what);
    int producer = accept_child(listener, children[FOLLOWERS]);

    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    lead(what, producer, followers, file);
    getrusage(RUSAGE_SELF, &after);
    double used = cpu_of(&after) - cpu_of(&before);
    for (int n = 0; n < FOLLOWERS; n++) {
        // The others have inherited the socket: closed here alone it would stay open.
        shutdown(followers[n], SHUT_RDWR);
        struct rusage of_child;
        if (wait4(children[n], NULL, 0, &of_child) < 0) fail("wait");
        used += cpu_of(&of_child);
    }
    waitpid(children[FOLLOWERS], NULL, 0);
    return used;
}

static int measure_record(const char *directory, int times) {
    // A record of 1 KiB in a request of Kafka's.
    Replicated record = {.directory = directory, .size = 1100, .times = times, .rate = 2000};
    printf("{\"what\": \"record\", \"cpu\": %.2f}\n", replicate(&record) / times * 1e6);
    return 0;
}

static int measure_replicas(const char *directory, int megabytes) {
    Replicated pieces = {
        .directory = directory, .size = PIECE, .times = (int)((int64_t)megabytes * 1000000 / PIECE), .is_durable = 1};
    double gigabytes = (double)pieces.times * PIECE / 1e9;
    printf("{\"what\": \"replicas\", \"cpu\": %.4f}\n", replicate(&pieces) / gigabytes);
    return 0;
}

enum { WRITERS = 3, TIMES_MAX = 100000 };
static struct { const char *directory; int times; double taken[WRITERS][TIMES_MAX]; } syncs;

static void *sync_again_and_again(void *number) {
    int file = open_file(syncs.directory);
    char record[1024] = {0};
    for (int turn = 0; turn < syncs.times; turn++) {
        double began = seconds_now();
        write_all(file, record, sizeof record, (off_t)turn * (off_t)sizeof record);
        if (fdatasync(file) < 0) fail("fdatasync");
        syncs.taken[(intptr_t)number][turn] = seconds_now() - began;
    }
    return NULL;
}

static int compare(const void *one, const void *other) {
    double left = *(const double *)one, right = *(const double *)other;
    return (left > right) - (left < right);
}

static int measure_syncs(const char *directory, int times) {
    pthread_t writers[WRITERS];
    if (times < 1 || times > TIMES_MAX) fail("so many syncs");
    syncs.directory = directory;
    syncs.times = times;
    for (intptr_t n = 0; n < WRITERS; n++) {
        if (pthread_create(&writers[n], NULL, sync_again_and_again, (void *)n)) fail("thread");
    }
    for (int n = 0; n < WRITERS; n++) pthread_join(writers[n], NULL);
    double *all = malloc(sizeof(double) * WRITERS * (size_t)times);
    for (int n = 0; n < WRITERS; n++) memcpy(all + n * times, syncs.taken[n], sizeof(double) * (size_t)times);
    qsort(all, (size_t)(WRITERS * times), sizeof *all, compare);
    printf("{\"what\": \"sync\", \"p99\": %.3f}\n", all[WRITERS * times * 99 / 100] * 1e3);
    return 0;
}

int main(int count, char **arguments) {
    if (count != 4) {
        fprintf(stderr, "usage: floor produce|fetch|polled|batched|sync|record|replicas DIRECTORY NUMBER\n");
        return 2;
    }
    if (strcmp(arguments[1], "polled") == 0) return measure_polled(arguments[2], atoi(arguments[3]));
    if (strcmp(arguments[1], "batched") == 0) return measure_batched(arguments[2], atoi(arguments[3]));
    if (strcmp(arguments[1], "sync") == 0) return measure_syncs(arguments[2], atoi(arguments[3]));
    if (strcmp(arguments[1], "record") == 0) return measure_record(arguments[2], atoi(arguments[3]));
    if (strcmp(arguments[1], "replicas") == 0) return measure_replicas(arguments[2], atoi(arguments[3]));
    int is_produce = strcmp(arguments[1], "produce") == 0;
    int64_t total = (int64_t)atoi(arguments[3]) * 1000000 / PIECE * PIECE;
    int file = open_file(arguments[2]);
    if (!is_produce) {
        char *piece = calloc(1, PIECE);
        for (int64_t at = 0; at < total; at += PIECE) write_all(file, piece, PIECE, at);
    }
    struct sockaddr_in address;
    int listener = listen_on_loopback(&address);
    pid_t child = fork();
    if (child < 0) fail("fork");
    if (child == 0) be_peer(&address, is_produce, total);
    int socket = accept(listener, NULL, NULL);
    if (socket < 0) fail("accept");

    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    double began = seconds_now();
    uint32_t sum = 0;
    if (is_produce) {
        sum = receive(socket, file, total);
    } else {
        send_hot(socket, file, total);
    }
    double took = seconds_now() - began;
    getrusage(RUSAGE_SELF, &after);
    close(socket);
    int status = 0;
    waitpid(child, &status, 0);
    double gigabytes = total / 1e9;
    double user = seconds(after.ru_utime) - seconds(before.ru_utime);
    double kernel = seconds(after.ru_stime) - seconds(before.ru_stime);
    printf(
        "{\"what\": \"%s\", \"cpu\": %.4f, \"user\": %.4f, \"kernel\": %.4f, \"rate\": %.0f, "
        "\"sum\": %u}\n",
        arguments[1], (user + kernel) / gigabytes, user / gigabytes, kernel / gigabytes,
        total / 1e6 / took, sum);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : 1;
}
