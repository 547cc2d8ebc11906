// Checksums and direct access for the files of a log.
#ifndef LOCKSTEP_DISK_H
#define LOCKSTEP_DISK_H

#include <stddef.h>
#include <stdint.h>

/// Continues a CRC32C (RFC 3720), with the processor's instruction where it has one. The checksum of no bytes is 0.
uint32_t lockstep_crc32c(uint32_t crc, const void *bytes, size_t count);

/// Continues a CRC32C without the processor's CRC instruction.
uint32_t lockstep_crc32c_portable(uint32_t crc, const void *bytes, size_t count);

/// Lets the reads and writes of a file bypass the page cache. Some file systems refuse that.
int lockstep_bypass_cache(int descriptor);

// Undoes lockstep_bypass_cache. -EALREADY: the file uses the cache already.
int lockstep_use_cache(int descriptor);

/// Waits for the pages of a file that are on their way to the disk, and sends the other changed pages. Returns 0, or a negated errno.
///
/// This makes nothing durable. A failed write that this call has reported is not reported again by the next sync.
int lockstep_start_writeback(int descriptor);

/// Finds the device and the inode of a path. Returns 0, or a negated errno.
///
/// Unlike `stat`, this does not ask for the file's times. After that question, Linux gives the next write a new time, and the next sync
/// may have to write the inode too (Documentation/filesystems/multigrain-ts.rst).
int lockstep_file_identity(const char *path, uint64_t *device, uint64_t *inode);

/// Returns the number of a path's file system, as in linux/magic.h, or a negated errno.
int64_t lockstep_file_system(const char *path);

#endif
