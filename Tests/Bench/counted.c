// Counts the allocations of a process that is started with LD_PRELOAD=counted.so and MARTLET_ALLOCATIONS=FILE. The
// count is kept in the first eight bytes of FILE. With MARTLET_PROCESSORS=N the process sees N processors, so that it
// starts the same number of event loops on every machine.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

// glibc's internal names for the functions that are overridden below.
extern void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
extern void *__libc_memalign(size_t, size_t);

static _Atomic uint64_t before_file;
static _Atomic uint64_t *counter = &before_file;

__attribute__((constructor)) static void open_file(void) {
    const char *path = getenv("MARTLET_ALLOCATIONS");
    int file = path ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (file < 0 || ftruncate(file, sizeof *counter) < 0) abort();
    void *page = mmap(NULL, sizeof *counter, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (page == MAP_FAILED) abort();
    close(file);
    counter = page;
}

static void count(void) { atomic_fetch_add_explicit(counter, 1, memory_order_relaxed); }

void *malloc(size_t size) { return count(), __libc_malloc(size); }
void *calloc(size_t number, size_t size) { return count(), __libc_calloc(number, size); }
void *realloc(void *block, size_t size) { return count(), __libc_realloc(block, size); }
void *memalign(size_t alignment, size_t size) { return count(), __libc_memalign(alignment, size); }
void *aligned_alloc(size_t alignment, size_t size) { return memalign(alignment, size); }

int posix_memalign(void **result, size_t alignment, size_t size) {
    void *block = memalign(alignment, size);
    if (!block) return ENOMEM;
    *result = block;
    return 0;
}

long sysconf(int name) {
    static long (*of_libc)(int);
    const char *processors = getenv("MARTLET_PROCESSORS");
    if (name == _SC_NPROCESSORS_ONLN && processors) return atol(processors);
    if (!of_libc) of_libc = (long (*)(int))dlsym(RTLD_NEXT, "sysconf");
    return of_libc(name);
}
