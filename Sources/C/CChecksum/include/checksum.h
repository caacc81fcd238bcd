// Computes CRC-32C in hardware, for `Bytes`.

#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Whether the CPU has a CRC-32C instruction. If not, `checksum_crc32c` must not be called.
bool checksum_has_crc32c(void);

/// Updates `crc` with `count` bytes. Inverts neither the input nor the result.
uint32_t checksum_crc32c(uint32_t crc, const uint8_t *bytes, size_t count);

/// Updates three checksums, each with the next `count` bytes, a multiple of eight.
void checksum_crc32c_lanes(uint32_t *first, uint32_t *second, uint32_t *third, const uint8_t *bytes, size_t count);
