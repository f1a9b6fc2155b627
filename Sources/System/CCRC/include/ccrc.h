#ifndef MARTLET_CCRC_H
#define MARTLET_CCRC_H

#include <stddef.h>
#include <stdint.h>

/// Computes CRC-32C (Castagnoli), continuing from `crc` (0 to begin), with the fastest available implementation.
uint32_t martlet_crc32c(uint32_t crc, const void *bytes, size_t count);

/// Returns the number of implementations that this CPU supports. Number 0 is table-based and the last is fastest.
int martlet_crc32c_implementation_count(void);

/// Computes the same checksum with a specific implementation, for tests.
uint32_t martlet_crc32c_using(int implementation, uint32_t crc, const void *bytes, size_t count);

/// Advances a CRC register state (not inverted) over `count` zero bytes.
uint32_t martlet_crc32c_shift(uint32_t crc, size_t count);

#endif
