#ifndef TEXT_FILE_H
#define TEXT_FILE_H

#include <stddef.h>

/// Reads the beginning of a kernel file, and appends a zero. Returns the number of bytes, or a negated errno.
int lockstep_read_text(const char *path, char *text, size_t capacity);

#endif
