#include "lockstep_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#if defined(__x86_64__)
#define CRC_TARGET "sse4.2"
#define HAS_CRC __builtin_cpu_supports("sse4.2")
#define CRC_WORD __builtin_ia32_crc32di
#define CRC_BYTE __builtin_ia32_crc32qi
#elif defined(__aarch64__)
#define CRC_TARGET "crc"
#define HAS_CRC (getauxval(AT_HWCAP) & HWCAP_CRC32)
#define CRC_WORD __builtin_arm_crc32cd
#define CRC_BYTE __builtin_arm_crc32cb
#endif

#ifdef CRC_TARGET
__attribute__((target(CRC_TARGET))) static uint32_t by_instruction(uint32_t crc, const uint8_t *next, size_t count) {
    crc = ~crc;
    for (; count >= 8; count -= 8, next += 8) {
        uint64_t word;
        memcpy(&word, next, 8);
        crc = (uint32_t)CRC_WORD(crc, word);
    }
    for (; count > 0; count--) crc = CRC_BYTE(crc, *next++);
    return ~crc;
}
#endif

uint32_t lockstep_crc32c_portable(uint32_t crc, const void *bytes, size_t count) {
    crc = ~crc;
    for (size_t index = 0; index < count; index++) {
        crc ^= ((const uint8_t *)bytes)[index];
        for (int bit = 0; bit < 8; bit++) crc = crc >> 1 ^ (crc & 1 ? 0x82F63B78 : 0);
    }
    return ~crc;
}

uint32_t lockstep_crc32c(uint32_t crc, const void *bytes, size_t count) {
#ifdef CRC_TARGET
    if (HAS_CRC) return by_instruction(crc, bytes, count);
#endif
    return lockstep_crc32c_portable(crc, bytes, count);
}

int lockstep_bypass_cache(int descriptor) { return fcntl(descriptor, F_SETFL, O_DIRECT) == 0 ? 0 : -errno; }

int lockstep_use_cache(int descriptor) {
    int flags = fcntl(descriptor, F_GETFL);
    if (flags < 0) return -errno;
    if (!(flags & O_DIRECT)) return -EALREADY;
    return fcntl(descriptor, F_SETFL, flags & ~O_DIRECT) == 0 ? 0 : -errno;
}

int lockstep_start_writeback(int descriptor) {
    return sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0 ? 0 : -errno;
}

int lockstep_file_identity(const char *path, uint64_t *device, uint64_t *inode) {
    struct statx status;
    if (statx(AT_FDCWD, path, 0, STATX_INO, &status) == 0) {
        *device = makedev(status.stx_dev_major, status.stx_dev_minor);
        *inode = status.stx_ino;
        return 0;
    }
    // The profile of a container may forbid statx.
    struct stat plain;
    if (stat(path, &plain) != 0) return -errno;
    *device = plain.st_dev;
    *inode = plain.st_ino;
    return 0;
}

int64_t lockstep_file_system(const char *path) {
    struct statfs facts;
    return statfs(path, &facts) == 0 ? (int64_t)facts.f_type : -errno;
}
