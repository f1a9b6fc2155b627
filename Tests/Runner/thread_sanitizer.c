// Reports the synchronization inside Swift's runtime libraries to ThreadSanitizer. thread_sanitizer.py preloads it.
//
// The runtime libraries are not instrumented, so the sanitizer misses two kinds of ordering and reports false races:
// - A contended `Mutex` changes its owner through a futex.
// - A thread may mutate or destroy a shared buffer after all other threads have released their references.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdint.h>

// The executable defines these functions.
void __tsan_acquire(void *address);
void __tsan_release(void *address);

// Declares `original`, which points to the runtime's own definition of the function.
#define ORIGINAL(function, symbol)                                                                                     \
    static __typeof__(&function) _Atomic cached;                                                                       \
    if (!cached) cached = (__typeof__(&function))dlsym(RTLD_NEXT, symbol);                                             \
    __typeof__(&function) original = cached

#define LOCK_SLOW "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK_SLOW "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define SWIFT_METHOD __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

SWIFT_METHOD void lock_slow(uint32_t thread, void *mutex SELF) __asm__(LOCK_SLOW);
SWIFT_METHOD void lock_slow(uint32_t thread, void *mutex SELF) {
    ORIGINAL(lock_slow, LOCK_SLOW);
    original(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT_METHOD void unlock_slow(void *mutex SELF) __asm__(UNLOCK_SLOW);
SWIFT_METHOD void unlock_slow(void *mutex SELF) {
    ORIGINAL(unlock_slow, UNLOCK_SLOW);
    __tsan_release(mutex);
    original(mutex);
}

// An object's header has its reference counts in the second word. The bits from 33 on count the strong references
// beyond the first reference. The highest bit is set for a constant, and for an object with weak references.
static bool is_shared(void *object) { return __atomic_load_n((uint64_t *)object + 1, __ATOMIC_RELAXED) >> 33; }

// The lowest 32 bits of the reference counts are all set in a constant, which no thread ever mutates or destroys.
static bool is_constant(void *object) {
    return (uint32_t)__atomic_load_n((uint64_t *)object + 1, __ATOMIC_RELAXED) == UINT32_MAX;
}

static void before_release(void *object) {
    if ((intptr_t)object <= 0 || is_constant(object)) return;
    if (is_shared(object)) {
        __tsan_release(object);
    } else {
        __tsan_acquire(object);
    }
}

void swift_release(void *object) {
    ORIGINAL(swift_release, "swift_release");
    before_release(object);
    original(object);
}

void swift_release_n(void *object, uint32_t count) {
    ORIGINAL(swift_release_n, "swift_release_n");
    before_release(object);
    original(object, count);
}

bool swift_isUniquelyReferenced_nonNull_native(void *object) {
    ORIGINAL(swift_isUniquelyReferenced_nonNull_native, "swift_isUniquelyReferenced_nonNull_native");
    bool is_unique = original(object);
    if (is_unique) __tsan_acquire(object);
    return is_unique;
}

bool swift_isUniquelyReferenced_native(void *object) {
    return object && swift_isUniquelyReferenced_nonNull_native(object);
}

// Strings and dictionaries refer to their buffers with tagged pointers. A negative value does not refer to a buffer.
static void *untagged(void *reference) {
    return (intptr_t)reference > 0 ? (void *)((uintptr_t)reference & 0x00FFFFFFFFFFFFF8) : 0;
}

void swift_bridgeObjectRelease(void *reference) {
    ORIGINAL(swift_bridgeObjectRelease, "swift_bridgeObjectRelease");
    before_release(untagged(reference));
    original(reference);
}

bool swift_isUniquelyReferenced_nonNull_bridgeObject(void *reference) {
    ORIGINAL(swift_isUniquelyReferenced_nonNull_bridgeObject, "swift_isUniquelyReferenced_nonNull_bridgeObject");
    bool is_unique = original(reference);
    if (is_unique) __tsan_acquire(untagged(reference));
    return is_unique;
}
