// Measures this machine's minimum cost per gigabyte for any broker: the baseline that `make bench` compares with.
//
//   floor produce DIRECTORY MEGABYTES   recv -> CRC-32C -> pwrite, in pieces of 256 KiB
//   floor fetch DIRECTORY MEGABYTES     sendfile of a hot file, in pieces of 256 KiB
//   floor polled DIRECTORY MEGABYTES    a consumer's fetch pattern: 6 MiB from six cached logs per request, sent in the
//                                       cheapest known way; the client reads the data before its next request
//   floor batched DIRECTORY MEGABYTES   a producer's pattern: one batch for each of six logs per acknowledged request;
//                                       the client builds the next request meanwhile, which takes longer
//   floor sync DIRECTORY TIMES          three writers at once: 1 KiB, fdatasync, and again; prints the p99 in ms
//   floor record DIRECTORY TIMES        one record at a time, 2,000 each second, on three nodes; in microseconds each
//   floor replicas DIRECTORY MEGABYTES  pieces of 256 KiB, durable on three nodes before the next one
//
// All modes but `sync` use loopback connections to child processes, with cubic at both ends. Prints one line of JSON:
// the CPU seconds of the broker's side per 10^9 bytes, summed over three processes for `record` and `replicas`. This
// includes kernel time for file and socket I/O, as a broker's figure does.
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

static double cpu_of(const struct rusage *used) { return seconds(used->ru_utime) + seconds(used->ru_stime); }

static double own_cpu(void) {
    struct rusage used;
    getrusage(RUSAGE_SELF, &used);
    return cpu_of(&used);
}

static int tcp_socket(void) {
    int made = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (made < 0) fail("socket");
    int one = 1;
    setsockopt(made, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    // If cubic is unavailable, both sides keep the kernel's default.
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

// Forks, and returns each process's end of a connection between the two. `child` is 0 in the child.
static int fork_connected(pid_t *child) {
    struct sockaddr_in address;
    int listener = listen_on_loopback(&address);
    if ((*child = fork()) < 0) fail("fork");
    int socket = *child ? accept(listener, NULL, NULL) : tcp_socket();
    if (socket < 0) fail("accept");
    if (*child == 0 && connect(socket, (struct sockaddr *)&address, sizeof address) < 0) fail("connect");
    close(listener);
    return socket;
}

// Waits for a child, which must exit successfully, and returns its CPU seconds.
static double await(pid_t child) {
    int status;
    struct rusage used;
    if (wait4(child, &status, 0, &used) < 0) fail("wait");
    if (status != 0) fail("a child has failed");
    return cpu_of(&used);
}

static void tell(const char *what, double cpu) { printf("{\"what\": \"%s\", \"cpu\": %.4f}\n", what, cpu); }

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

// The peer: sends or discards `total` bytes, then exits.
static void be_peer(int socket, int sends, int64_t total) {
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

// The receiver computes each chunk's checksum, and writes it with the chunk so that it is not optimized away.
static void keep(int file, char *piece, size_t size, off_t at) {
    uint32_t sum = martlet_crc32c(0, piece + sizeof sum, size - sizeof sum);
    memcpy(piece, &sum, sizeof sum);
    write_all(file, piece, size, at);
}

static void receive(int socket, int file, int64_t total) {
    char *piece = malloc(PIECE);
    for (int64_t at = 0; at < total; at += PIECE) {
        if (read_piece(socket, piece, PIECE) != PIECE) fail("the peer ended early");
        keep(file, piece, PIECE, at);
    }
}

static void send_hot(int socket, int file, int64_t total) {
    for (off_t at = 0; at < total;) {
        ssize_t sent = sendfile(socket, file, &at, PIECE);
        if (sent < 0 && errno == EINTR) continue;
        if (sent <= 0) fail("sendfile");
    }
}

// Seconds of processor time for a gigabyte.
static double stream(int is_produce, const char *directory, int megabytes) {
    int file = open_file(directory);
    int64_t total = (int64_t)megabytes * 1000000 / PIECE * PIECE;
    if (!is_produce) {
        char *piece = calloc(1, PIECE);
        for (int64_t at = 0; at < total; at += PIECE) write_all(file, piece, PIECE, at);
    }
    pid_t child;
    int socket = fork_connected(&child);
    if (child == 0) be_peer(socket, is_produce, total);
    double before = own_cpu();
    (is_produce ? receive : send_hot)(socket, file, total);
    double used = own_cpu() - before;
    await(child);
    return used / (total / 1e9);
}

static void measure_produce(const char *directory, int megabytes) { tell("produce", stream(1, directory, megabytes)); }

static void measure_fetch(const char *directory, int megabytes) { tell("fetch", stream(0, directory, megabytes)); }

// A log grows by batches of arbitrary length, which gives it smaller page cache folios than aligned chunks do.
enum { LOGS = 6, BATCH = 115000, SHARE = 1 << 20, QUESTION = 100, LOOK_MICROSECONDS = 2000 };

static void stay_busy(int microseconds) {
    double end = seconds_now() + microseconds / 1e6;
    while (seconds_now() < end) continue;
}

static void be_consumer(int socket, int questions) {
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

static void measure_polled(const char *directory, int megabytes) {
    int files[LOGS], ends[2], questions = (int)((int64_t)megabytes * 1000000 / (LOGS * SHARE));
    char *batch = calloc(1, BATCH), question[QUESTION];
    for (int n = 0; n < LOGS; n++) files[n] = open_file(directory);
    for (off_t at = 0; at < (off_t)questions * SHARE; at += BATCH) {
        for (int n = 0; n < LOGS; n++) write_all(files[n], batch, BATCH, at);
    }
    if (pipe2(ends, O_CLOEXEC) < 0 || fcntl(ends[1], F_SETPIPE_SZ, SHARE) < 0) fail("pipe");
    pid_t child;
    int socket = fork_connected(&child);
    if (child == 0) be_consumer(socket, questions);
    double before = own_cpu();
    for (off_t turn = 0; turn < questions; turn++) {
        if (read_piece(socket, question, QUESTION) != QUESTION) fail("no question");
        for (int n = 0; n < LOGS; n++) send_share(socket, files[n], turn * SHARE, ends);
    }
    double used = own_cpu() - before;
    await(child);
    tell("polled", used / ((double)questions * LOGS * SHARE / 1e9));
}

// A producer cycles through its buffer (`buffer.memory`), and builds a request in about half a millisecond.
enum { REQUEST = LOGS * BATCH, BUFFERED = (32 << 20) / REQUEST, MAKE_MICROSECONDS = 500, ANSWER = 70 };

static void be_batching_producer(int socket, int requests) {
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

static void measure_batched(const char *directory, int megabytes) {
    int files[LOGS], requests = (int)((int64_t)megabytes * 1000000 / REQUEST);
    for (int n = 0; n < LOGS; n++) {
        files[n] = open_file(directory);
        // An optional optimization.
        fallocate(files[n], FALLOC_FL_KEEP_SIZE, 0, (off_t)requests * BATCH);
    }
    pid_t child;
    int socket = fork_connected(&child);
    if (child == 0) be_batching_producer(socket, requests);
    char *batch = malloc(BATCH);
    double before = own_cpu();
    for (off_t turn = 0; turn < requests; turn++) {
        for (int n = 0; n < LOGS; n++) {
            if (read_piece(socket, batch, BATCH) != BATCH) fail("the request ended early");
            keep(files[n], batch, BATCH, turn * BATCH);
        }
        write_all(socket, batch, ANSWER, -1);
    }
    double used = own_cpu() - before;
    await(child);
    tell("batched", used / ((double)requests * REQUEST / 1e9));
}

// The minimum system calls for replication on three nodes: the leader receives, writes and forwards, two followers
// receive, write and acknowledge, and the leader responds. Each process then blocks in its next read.
enum { FOLLOWERS = 2 };
typedef struct {
    const char *directory;
    size_t size;
    int times, rate;
    // The data is on all three nodes before the response is sent.
    int is_durable;
} Replicated;

static void make_durable(const Replicated *what, int file) {
    if (what->is_durable && fdatasync(file) < 0) fail("fdatasync");
}

static void be_follower(int socket, int file, const Replicated *what) {
    char *piece = malloc(what->size);
    for (off_t at = 0; read_piece(socket, piece, what->size) == what->size; at += (off_t)what->size) {
        keep(file, piece, what->size, at);
        make_durable(what, file);
        write_all(socket, piece, ANSWER, -1);
    }
    _exit(0);
}

static void be_producer(int socket, const Replicated *what) {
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
        keep(file, piece, what->size, at);
        for (int n = 0; n < FOLLOWERS; n++) write_all(followers[n], piece, what->size, -1);
        make_durable(what, file);
        for (int n = 0; n < FOLLOWERS; n++) {
            if (read_piece(followers[n], answer, ANSWER) != ANSWER) fail("a follower ended early");
        }
        write_all(producer, answer, ANSWER, -1);
    }
}

// Seconds of processor time of the three nodes together.
static double replicate(const Replicated *what) {
    int file = open_file(what->directory), followers[FOLLOWERS];
    pid_t children[FOLLOWERS + 1];
    for (int n = 0; n < FOLLOWERS; n++) {
        // Keeps the file open here too. Otherwise its deletion would count as the follower's CPU time at exit.
        int copy = open_file(what->directory);
        followers[n] = fork_connected(&children[n]);
        if (children[n] == 0) be_follower(followers[n], copy, what);
    }
    int producer = fork_connected(&children[FOLLOWERS]);
    if (children[FOLLOWERS] == 0) be_producer(producer, what);
    double before = own_cpu();
    lead(what, producer, followers, file);
    double used = own_cpu() - before;
    for (int n = 0; n < FOLLOWERS; n++) {
        // The children have inherited the socket, so closing it here alone would leave it open.
        shutdown(followers[n], SHUT_RDWR);
        used += await(children[n]);
    }
    await(children[FOLLOWERS]);
    return used;
}

static void measure_record(const char *directory, int times) {
    // The size of a Kafka request with one record of 1 KiB.
    Replicated record = {.directory = directory, .size = 1100, .times = times, .rate = 2000};
    tell("record", replicate(&record) / times * 1e6);
}

static void measure_replicas(const char *directory, int megabytes) {
    Replicated pieces = {
        .directory = directory, .size = PIECE, .times = (int)((int64_t)megabytes * 1000000 / PIECE), .is_durable = 1};
    tell("replicas", replicate(&pieces) / ((double)pieces.times * PIECE / 1e9));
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

static void measure_syncs(const char *directory, int times) {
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
}

int main(int count, char **arguments) {
    static const struct {
        const char *name;
        void (*measure)(const char *directory, int amount);
    } ways[] = {
        {"produce", measure_produce}, {"fetch", measure_fetch}, {"polled", measure_polled},
        {"batched", measure_batched}, {"sync", measure_syncs}, {"record", measure_record},
        {"replicas", measure_replicas},
    };
    for (size_t n = 0; count == 4 && n < sizeof ways / sizeof *ways; n++) {
        if (strcmp(arguments[1], ways[n].name) != 0) continue;
        ways[n].measure(arguments[2], atoi(arguments[3]));
        return 0;
    }
    fprintf(stderr, "usage: floor produce|fetch|polled|batched|sync|record|replicas DIRECTORY NUMBER\n");
    return 2;
}
