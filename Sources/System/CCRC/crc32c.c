// CRC-32C with run-time dispatch: three interleaved streams of the processor's crc32 instruction where it
// exists, slicing-by-8 tables elsewhere. The streams hide the instruction's latency of three cycles; their
// results are joined with a multiplication by x^(8n) in GF(2) (Gopal et al., "Fast CRC Computation for
// iSCSI Polynomial Using CRC32 Instruction", Intel, 2011). If the processor has vector carry-less multiplication, a
// fourth stream is folded in parallel on otherwise idle execution units (Gopal et al., "Fast CRC Computation for
// Generic Polynomials Using PCLMULQDQ Instruction", Intel, 2009). With 64-byte vectors, folding alone is faster still.

#include "ccrc.h"

#include <pthread.h>
#include <string.h>

// The implementations. Each requires a superset of the CPU features of the previous one.
enum { TABLE, THREE_STREAMS, FOUR_STREAMS, WIDE_FOLDING };

#define POLYNOMIAL 0x82f63b78u  // reflected Castagnoli polynomial

// Bytes per stream in one interleaved step. Each step joins three streams with two shifts.
#define LONG_STREAM 4096
#define SHORT_STREAM 256
// The number of vectors in flight in the folded stream, and its length as a multiple of the other streams.
#define LANES 4
#define VECTOR 32
#define WIDE_VECTOR 64
// Below this size, reducing the wide lanes costs more than they save.
#define WIDE_MIN 1024

static uint32_t slices[8][256];
static uint32_t long_shift[4][256];
static uint32_t short_shift[4][256];
// Constants that fold the low and high word of 16 bytes across all lanes: x^(8n + 31) and x^(8n - 33) for n bytes.
static uint64_t fold_low, fold_high, wide_low, wide_high;
static int implementation_count;
static pthread_once_t once = PTHREAD_ONCE_INIT;

// Linear operators on the register are 32x32 bit matrices, stored as the image of each bit.

static uint32_t apply(const uint32_t operator_[32], uint32_t vector) {
    uint32_t sum = 0;
    for (int k = 0; vector; k++, vector >>= 1)
        if (vector & 1) sum ^= operator_[k];
    return sum;
}

// Composes the operators: applies `second` after `first`, and stores the result in `first`.
static void compose(uint32_t first[32], const uint32_t second[32]) {
    for (int n = 0; n < 32; n++) first[n] = apply(second, first[n]);
}

static void square(uint32_t operator_[32]) {
    uint32_t same[32];
    memcpy(same, operator_, sizeof same);
    compose(operator_, same);
}

// The operator "append `count` zero bytes", by square and multiply.
static void zero_bytes_operator(uint32_t result[32], size_t count) {
    uint32_t power[32];
    power[0] = POLYNOMIAL;  // one zero bit
    for (int n = 1; n < 32; n++) power[n] = 1u << (n - 1);
    for (int round = 0; round < 3; round++) square(power);  // two, four, eight: a byte
    for (int n = 0; n < 32; n++) result[n] = 1u << n;
    for (; count; count >>= 1) {
        if (count & 1) compose(result, power);
        square(power);
    }
}

static uint32_t shift_bytes(uint32_t crc, size_t count) {
    uint32_t operator_[32];
    zero_bytes_operator(operator_, count);
    return apply(operator_, crc);
}

static void build_shift(uint32_t table[4][256], size_t count) {
    uint32_t operator_[32];
    zero_bytes_operator(operator_, count);
    for (int byte = 0; byte < 4; byte++)
        for (uint32_t value = 0; value < 256; value++)
            table[byte][value] = apply(operator_, value << (8 * byte));
}

static void build_tables(void) {
    for (uint32_t n = 0; n < 256; n++) {
        uint32_t crc = n;
        for (int bit = 0; bit < 8; bit++) crc = (crc & 1) ? (crc >> 1) ^ POLYNOMIAL : crc >> 1;
        slices[0][n] = crc;
    }
    for (uint32_t n = 0; n < 256; n++)
        for (int k = 1; k < 8; k++)
            slices[k][n] = slices[0][slices[k - 1][n] & 0xff] ^ (slices[k - 1][n] >> 8);
    build_shift(long_shift, LONG_STREAM);
    build_shift(short_shift, SHORT_STREAM);
    fold_low = shift_bytes(1, LANES * VECTOR);
    fold_high = shift_bytes(1, LANES * VECTOR - 8);
    wide_low = shift_bytes(1, LANES * WIDE_VECTOR);
    wide_high = shift_bytes(1, LANES * WIDE_VECTOR - 8);
}

uint32_t martlet_crc32c_shift(uint32_t crc, size_t count) { return shift_bytes(crc, count); }

static uint32_t crc32c_table(uint32_t crc, const unsigned char *next, size_t count) {
    uint64_t state = crc ^ 0xffffffffu;
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, next, 8);
        word ^= state;
        state = slices[7][word & 0xff] ^ slices[6][(word >> 8) & 0xff] ^ slices[5][(word >> 16) & 0xff] ^
                slices[4][(word >> 24) & 0xff] ^ slices[3][(word >> 32) & 0xff] ^
                slices[2][(word >> 40) & 0xff] ^ slices[1][(word >> 48) & 0xff] ^ slices[0][word >> 56];
        next += 8;
        count -= 8;
    }
    while (count--) state = slices[0][(state ^ *next++) & 0xff] ^ (state >> 8);
    return (uint32_t)state ^ 0xffffffffu;
}

#if defined(__x86_64__)
#include <immintrin.h>
#define HARDWARE __attribute__((target("sse4.2")))
#define CRC8(state, byte) _mm_crc32_u8((uint32_t)(state), byte)
#define CRC64(state, word) _mm_crc32_u64(state, word)
static int count_implementations(void) {
    if (!__builtin_cpu_supports("sse4.2")) return TABLE + 1;
    if (!__builtin_cpu_supports("avx2") || !__builtin_cpu_supports("vpclmulqdq")) return THREE_STREAMS + 1;
    return (__builtin_cpu_supports("avx512f") ? WIDE_FOLDING : FOUR_STREAMS) + 1;
}
#elif defined(__aarch64__) && defined(__linux__)
#include <arm_acle.h>
#include <sys/auxv.h>
#include <asm/hwcap.h>
#define HARDWARE __attribute__((target("+crc")))
#define CRC8(state, byte) __crc32cb((uint32_t)(state), byte)
#define CRC64(state, word) __crc32cd((uint32_t)(state), word)
static int count_implementations(void) { return (getauxval(AT_HWCAP) & HWCAP_CRC32 ? THREE_STREAMS : TABLE) + 1; }
#else
static int count_implementations(void) { return TABLE + 1; }
#endif

#ifdef HARDWARE

static inline uint32_t apply_shift(const uint32_t table[4][256], uint32_t crc) {
    return table[0][crc & 0xff] ^ table[1][(crc >> 8) & 0xff] ^ table[2][(crc >> 16) & 0xff] ^
           table[3][crc >> 24];
}

HARDWARE static inline uint64_t load(const unsigned char *at) {
    uint64_t word;
    memcpy(&word, at, 8);
    return word;
}

HARDWARE static uint64_t three_streams(
    uint64_t state, const unsigned char **next, size_t *count, size_t stream, const uint32_t shift[4][256]) {
    while (*count >= stream * 3) {
        uint64_t second = 0, third = 0;
        const unsigned char *end = *next + stream;
        const unsigned char *at = *next;
        do {
            state = CRC64(state, load(at));
            second = CRC64(second, load(at + stream));
            third = CRC64(third, load(at + 2 * stream));
            at += 8;
        } while (at < end);
        state = apply_shift(shift, (uint32_t)state) ^ (uint32_t)second;
        state = apply_shift(shift, (uint32_t)state) ^ (uint32_t)third;
        *next += stream * 3;
        *count -= stream * 3;
    }
    return state;
}

#if defined(__x86_64__)
#define FOLDING __attribute__((target("sse4.2,avx2,vpclmulqdq")))
#define WIDE __attribute__((target("sse4.2,avx512f,vpclmulqdq")))

// The bytes left in the lanes have the same checksum as all the folded input.
HARDWARE static inline uint64_t reduce_lanes(const void *lanes, size_t size) {
    uint64_t state = 0;
    for (size_t byte = 0; byte < size; byte += 8) state = CRC64(state, load((const unsigned char *)lanes + byte));
    return state;
}

FOLDING static inline __m256i fold(__m256i lane, const unsigned char *onto) {
    __m256i by = _mm256_set_epi64x(fold_high, fold_low, fold_high, fold_low);
    return _mm256_clmulepi64_epi128(lane, by, 0x00) ^ _mm256_clmulepi64_epi128(lane, by, 0x11) ^
           _mm256_loadu_si256((const __m256i *)onto);
}

// Each step processes three long streams, followed by the folded stream.
FOLDING static uint64_t four_streams(uint64_t state, const unsigned char **next, size_t *count) {
    enum { STEP = (3 + LANES) * LONG_STREAM };
    for (; *count >= STEP; *next += STEP, *count -= STEP) {
        uint64_t second = 0, third = 0;
        __m256i lanes[LANES] = {{0}};
        const unsigned char *at = *next, *folded = at + 3 * LONG_STREAM;
        for (int turn = 0; turn < LONG_STREAM / VECTOR; turn++) {
#pragma GCC unroll 4
            for (int lane = 0; lane < LANES; lane++, at += 8, folded += VECTOR) {
                state = CRC64(state, load(at));
                second = CRC64(second, load(at + LONG_STREAM));
                third = CRC64(third, load(at + 2 * LONG_STREAM));
                lanes[lane] = fold(lanes[lane], folded);
            }
        }
        uint64_t fourth = reduce_lanes(lanes, sizeof lanes);
        state = apply_shift(long_shift, (uint32_t)state) ^ second;
        state = apply_shift(long_shift, (uint32_t)state) ^ third;
        for (int lane = 0; lane < LANES; lane++) state = apply_shift(long_shift, (uint32_t)state);
        state ^= fourth;
    }
    return state;
}

WIDE static uint64_t wide_folding(uint64_t state, const unsigned char **next, size_t *count) {
    enum { STEP = LANES * WIDE_VECTOR };
    if (*count < WIDE_MIN) return state;
    const unsigned char *at = *next, *end = at + *count;
    // A vector that spans two cache lines costs two loads.
    for (; (uintptr_t)at % WIDE_VECTOR; at += 8) state = CRC64(state, load(at));
    __m512i lanes[LANES], by = _mm512_set4_epi64(wide_high, wide_low, wide_high, wide_low);
    for (int lane = 0; lane < LANES; lane++, at += WIDE_VECTOR) lanes[lane] = _mm512_load_si512(at);
    lanes[0] ^= _mm512_maskz_set1_epi64(1, state);
    while (end - at >= STEP) {
#pragma GCC unroll 4
        for (int lane = 0; lane < LANES; lane++, at += WIDE_VECTOR) {
            lanes[lane] = _mm512_clmulepi64_epi128(lanes[lane], by, 0x00) ^
                          _mm512_clmulepi64_epi128(lanes[lane], by, 0x11) ^ _mm512_load_si512(at);
        }
    }
    *next = at;
    *count = (size_t)(end - at);
    return reduce_lanes(lanes, sizeof lanes);
}
#endif

HARDWARE static uint32_t crc32c_hardware(int implementation, uint32_t crc, const unsigned char *next, size_t count) {
    uint64_t state = crc ^ 0xffffffffu;
    while (count && ((uintptr_t)next & 7)) {
        state = CRC8(state, *next++);
        count--;
    }
#ifdef FOLDING
    if (implementation == WIDE_FOLDING) state = wide_folding(state, &next, &count);
    if (implementation == FOUR_STREAMS) state = four_streams(state, &next, &count);
#endif
    state = three_streams(state, &next, &count, LONG_STREAM, long_shift);
    state = three_streams(state, &next, &count, SHORT_STREAM, short_shift);
    while (count >= 8) {
        state = CRC64(state, load(next));
        next += 8;
        count -= 8;
    }
    while (count--) state = CRC8(state, *next++);
    return (uint32_t)state ^ 0xffffffffu;
}

#endif

static void prepare(void) {
    build_tables();
    implementation_count = count_implementations();
}

int martlet_crc32c_implementation_count(void) {
    pthread_once(&once, prepare);
    return implementation_count;
}

static uint32_t crc32c(int implementation, uint32_t crc, const void *bytes, size_t count) {
#ifdef HARDWARE
    if (implementation != TABLE) return crc32c_hardware(implementation, crc, bytes, count);
#endif
    return crc32c_table(crc, bytes, count);
}

uint32_t martlet_crc32c_using(int implementation, uint32_t crc, const void *bytes, size_t count) {
    pthread_once(&once, prepare);
    return crc32c(implementation, crc, bytes, count);
}

uint32_t martlet_crc32c(uint32_t crc, const void *bytes, size_t count) {
    return crc32c(martlet_crc32c_implementation_count() - 1, crc, bytes, count);
}
