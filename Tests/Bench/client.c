// A librdkafka load generator for any Kafka-compatible cluster, used by `make bench`.
//
//   client produce|fetch|echo topic=T records=N [size=BYTES] [rate=N] [clients=N] [stride=N] [keyed=1] [property=value…]
//
// produce: sends N records across all clients, and measures from the call to the acknowledgement. fetch: each client
// reads N records from the beginning, or from the offset that is its number times the stride. echo: measures end-to-end
// latency with a consumer at the log end, and also the latency of the acknowledgements. With a rate, latency counts
// from each record's scheduled time, which avoids coordinated omission, and every partition is warmed up first. With
// `keyed`, each record has its number as its key, so the records spread over all partitions. The properties are
// librdkafka's. Prints one line of JSON. Exits with 1 if a record fails, or two minutes after the scheduled end.
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

enum { CLIENTS_MAX = 1000, PARTITIONS_MAX = 10000, OVERTIME_SECONDS = 120, SLOT_US = 100000 };
enum { BUCKETS = 64 * 32, PULL = 10000 };

static const char *topic;
static int64_t records, size = 1024, rate, clients = 1, stride, keyed;
static int seconds_max, is_echo;
static rd_kafka_conf_t *properties;
static int64_t began;
static _Atomic int64_t settled, bytes, last_us, is_done;
static _Atomic int64_t *timeline, publish_histogram[BUCKETS], echo_histogram[BUCKETS];

static void fail(const char *format, ...) {
    va_list rest;
    va_start(rest, format);
    fprintf(stderr, "client: ");
    vfprintf(stderr, format, rest);
    fprintf(stderr, "\n");
    va_end(rest);
    exit(1);
}

static int64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void rest_us(int64_t us) {
    nanosleep(&(struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000}, NULL);
}

// A latency histogram with 32 buckets per power of two. The error is at most 3 %.
static int bucket_of(int64_t us) {
    if (us < 64) return us < 0 ? 0 : (int)us;
    int shift = 58 - __builtin_clzll((unsigned long long)us);
    return (shift << 5) + (int)(us >> shift);
}

static double bucket_ms(int bucket) {
    if (bucket < 64) return bucket / 1e3;
    int shift = (bucket >> 5) - 1;
    return (double)((int64_t)(bucket - (shift << 5)) << shift) / 1e3;
}

static void count(int64_t number, int64_t size_of_all, int64_t now) {
    int64_t slot = (now - began) / SLOT_US;
    if (slot >= seconds_max * 10)
        fail("%lld of %lld records after %d s", (long long)settled, (long long)records, seconds_max);
    timeline[slot] += size_of_all;
    bytes += size_of_all;
    last_us = now;
    settled += number;
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client, (void)opaque;
    if (message->err) fail("a record was not written: %s", rd_kafka_err2str(message->err));
    if (!message->_private) return;  // a warm-up record from `touch`
    int64_t now = now_us();
    publish_histogram[bucket_of(now - (int64_t)(intptr_t)message->_private)]++;
    if (!is_echo) count(1, (int64_t)message->len, now);
}

static rd_kafka_t *make(rd_kafka_type_t type) {
    char problem[512];
    rd_kafka_conf_t *own = rd_kafka_conf_dup(properties);
    rd_kafka_t *client = rd_kafka_new(type, own, problem, sizeof problem);
    if (!client) fail("%s", problem);
    return client;
}

static void *serve(void *client) {
    while (!is_done) rd_kafka_poll(client, 100);
    return NULL;
}

static void start_thread(void *(*body)(void *), void *argument, pthread_t *thread) {
    if (pthread_create(thread, NULL, body, argument)) fail("no thread");
}

// Waits until the record's scheduled time and returns it. Without a rate, returns the current time.
static int64_t due(int64_t number) {
    if (rate <= 0) return now_us();
    int64_t when = began + number * 1000000 / rate;
    for (int64_t now = now_us(); now < when; now = now_us()) rest_us(when - now);
    return when;
}

// Each record carries its scheduled time: in the value for the consumer, and as the opaque for the delivery report.
static void produce(rd_kafka_t **all) {
    char *value = malloc((size_t)size);
    for (int64_t at = 0; at < size; at++) value[at] = (char)('A' + at * 7919 % 26);
    rd_kafka_topic_t *handles[CLIENTS_MAX];
    for (int64_t n = 0; n < clients; n++) handles[n] = rd_kafka_topic_new(all[n], topic, NULL);
    for (int64_t number = 0; number < records; number++) {
        int64_t when = due(number);
        memcpy(value, &when, sizeof when);
        // Each client gets runs of 100 consecutive records. The clients take turns with keyed records.
        rd_kafka_topic_t *handle = handles[(keyed ? number : number / 100) % clients];
        while (rd_kafka_produce(
                   handle, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY, value, (size_t)size, keyed ? &number : NULL,
                   keyed ? sizeof number : 0, (void *)(intptr_t)when)) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL)
                fail("%s", rd_kafka_err2str(rd_kafka_last_error()));
            rest_us(200);
        }
    }
    for (int64_t n = 0; n < clients; n++) {
        if (rd_kafka_flush(all[n], OVERTIME_SECONDS * 1000)) fail("records are left after %d s", seconds_max);
    }
}

static int partition_count(rd_kafka_t *client) {
    const struct rd_kafka_metadata *metadata;
    rd_kafka_topic_t *handle = rd_kafka_topic_new(client, topic, NULL);
    rd_kafka_resp_err_t error = rd_kafka_metadata(client, 0, handle, &metadata, 10000);
    if (error) fail("metadata: %s", rd_kafka_err2str(error));
    int number = metadata->topic_cnt == 1 ? metadata->topics[0].partition_cnt : 0;
    if (number < 1) fail("there is no topic %s", topic);
    rd_kafka_metadata_destroy(metadata);
    rd_kafka_topic_destroy(handle);
    return number;
}

// Sends one record to every partition, so that connection setup and file creation are not measured.
static void touch(rd_kafka_t *client, int partitions) {
    rd_kafka_topic_t *handle = rd_kafka_topic_new(client, topic, NULL);
    for (int partition = 0; partition < partitions; partition++) {
        if (rd_kafka_produce(handle, partition, RD_KAFKA_MSG_F_COPY, "first", 5, NULL, 0, NULL))
            fail("%s", rd_kafka_err2str(rd_kafka_last_error()));
    }
    if (rd_kafka_flush(client, OVERTIME_SECONDS * 1000)) fail("not every partition takes a record");
    rd_kafka_topic_destroy(handle);
}

// Assigns all partitions, from the offset `start`. RD_KAFKA_OFFSET_END is resolved before this function returns.
static void assign(rd_kafka_t *client, int64_t start) {
    int number = partition_count(client);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(number);
    for (int partition = 0; partition < number; partition++) {
        int64_t low, high = start;
        if (start == RD_KAFKA_OFFSET_END && rd_kafka_query_watermark_offsets(client, topic, partition, &low, &high, 10000))
            fail("the end of partition %d is not known", partition);
        rd_kafka_topic_partition_list_add(list, topic, partition)->offset = high;
    }
    rd_kafka_resp_err_t error = rd_kafka_assign(client, list);
    if (error) fail("assign: %s", rd_kafka_err2str(error));
    rd_kafka_topic_partition_list_destroy(list);
}

// Consumes the expected number of records. For `echo`, records the end-to-end latency of each.
static void *consume(void *client) {
    rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(client);
    rd_kafka_message_t **pulled = calloc(PULL, sizeof *pulled);
    for (int64_t seen = 0; seen < records;) {
        ssize_t found = rd_kafka_consume_batch_queue(queue, 100, pulled, is_echo ? 1 : PULL);
        int64_t now = now_us(), read = 0, length = 0;
        for (ssize_t n = 0; n < found; n++) {
            if (pulled[n]->err && pulled[n]->err != RD_KAFKA_RESP_ERR__PARTITION_EOF)
                fail("%s", rd_kafka_message_errstr(pulled[n]));
            if (!pulled[n]->err) {
                if (is_echo) {
                    int64_t when;
                    memcpy(&when, pulled[n]->payload, sizeof when);
                    echo_histogram[bucket_of(now - when)]++;
                }
                length += (int64_t)pulled[n]->len;
                read++;
            }
            rd_kafka_message_destroy(pulled[n]);
        }
        seen += read;
        if (read) count(read, length, now);
        if (now - began > seconds_max * 1000000LL) fail("%lld records after %d s", (long long)seen, seconds_max);
    }
    free(pulled);
    rd_kafka_queue_destroy(queue);
    return NULL;
}

static double percentile(_Atomic int64_t *histogram, double share) {
    int64_t all = 0, seen = 0;
    for (int n = 0; n < BUCKETS; n++) all += histogram[n];
    for (int n = 0; n < BUCKETS; n++) {
        seen += histogram[n];
        if (seen > 0 && (double)seen >= share / 100 * (double)all) return bucket_ms(n);
    }
    return 0;
}

static void print_percentiles(const char *name, _Atomic int64_t *histogram, int has_latencies) {
    static const double shares[] = {50, 75, 90, 95, 99, 99.5, 99.9, 99.95, 99.99};
    printf("\"%s\": {", name);
    for (size_t n = 0; has_latencies && n < sizeof shares / sizeof *shares; n++)
        printf("%s\"%g\": %.3f", n ? ", " : "", shares[n], percentile(histogram, shares[n]));
    printf("}, ");
}

static void report(int has_latencies) {
    int slots = (int)((last_us - began) / SLOT_US);
    printf("{\"seconds\": %.6f, \"records\": %lld, \"bytes\": %lld, ",
           (double)(last_us - began) / 1e6, (long long)settled, (long long)bytes);
    print_percentiles("percentiles", is_echo ? echo_histogram : publish_histogram, has_latencies);
    print_percentiles("publish_percentiles", publish_histogram, has_latencies);
    printf("\"timeline\": [");
    for (int n = 0; n < slots; n++) printf("%s%.1f", n ? ", " : "", (double)timeline[n] / 1e6 * 10);
    printf("]}\n");
}

static void read_word(char *word) {
    char problem[512], *value = strchr(word, '=');
    if (!value) fail("%s: name=value is needed", word);
    *value++ = 0;
    struct { const char *name; int64_t *number; } numbers[] = {
        {"records", &records}, {"size", &size}, {"rate", &rate}, {"clients", &clients}, {"stride", &stride},
        {"keyed", &keyed}};
    for (size_t n = 0; n < sizeof numbers / sizeof *numbers; n++) {
        if (!strcmp(word, numbers[n].name)) { *numbers[n].number = atoll(value); return; }
    }
    if (!strcmp(word, "topic")) { topic = value; return; }
    if (rd_kafka_conf_set(properties, word, value, problem, sizeof problem) != RD_KAFKA_CONF_OK)
        fail("%s", problem);
}

int main(int arguments, char **words) {
    static rd_kafka_t *all[CLIENTS_MAX];
    static pthread_t threads[CLIENTS_MAX];
    properties = rd_kafka_conf_new();
    for (int n = 2; n < arguments; n++) read_word(words[n]);
    const char *way = arguments < 2 ? "" : words[1];
    is_echo = !strcmp(way, "echo");
    int is_consumer = !strcmp(way, "fetch"), is_producer = !strcmp(way, "produce");
    if (is_echo + is_consumer + is_producer != 1 || !topic || records < 1 || size < 8 || clients < 1
        || clients > CLIENTS_MAX)
        fail("usage: client produce|fetch|echo topic=T records=N [size=8…] [rate=N] [clients=N] [property=value…]");
    seconds_max = OVERTIME_SECONDS + (rate > 0 ? (int)(records / rate) : 0);
    timeline = calloc((size_t)seconds_max * 10, sizeof *timeline);
    rd_kafka_t *listener = NULL;
    pthread_t listening;
    // Stops the kernel from rounding up the sleep before the next record.
    prctl(PR_SET_TIMERSLACK, 1UL);
    if (is_consumer || is_echo) rd_kafka_conf_set(properties, "group.id", "bench", NULL, 0);
    if (!is_consumer) rd_kafka_conf_set_dr_msg_cb(properties, delivered);
    for (int64_t n = 0; n < clients; n++) {
        all[n] = make(is_consumer ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER);
        // Connects before the measurement starts.
        int partitions = partition_count(all[n]);
        if (rate > 0) touch(all[n], partitions);
    }
    if (is_echo) assign(listener = make(RD_KAFKA_CONSUMER), RD_KAFKA_OFFSET_END);
    began = now_us();
    if (is_echo) start_thread(consume, listener, &listening);
    for (int64_t n = 0; n < clients; n++) {
        if (is_consumer) assign(all[n], stride ? n * stride : RD_KAFKA_OFFSET_BEGINNING);
        start_thread(is_consumer ? consume : serve, all[n], &threads[n]);
    }
    if (!is_consumer) produce(all);
    if (is_echo) pthread_join(listening, NULL);
    is_done = 1;
    for (int64_t n = 0; n < clients; n++) pthread_join(threads[n], NULL);
    report(!is_consumer);
    fflush(stdout);
    // Exits without closing the clients, which would be slow with hundreds of them.
    _Exit(0);
}
