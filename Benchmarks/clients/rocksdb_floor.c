// Measures RocksDB by itself, with the options of stored maps that matter here: the processor time for a small write, and for reading a
// megabyte of large values from the kernel's cache. Its argument is a new folder.
// With the descriptor of a socket, a size and two counts as further arguments, it serves a backlog instead.
#include <malloc.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

enum { KEYS = 50000, BATCHES = 1000, BATCH_KEYS = 500, SMALL_BYTES = 130, LARGE_VALUES = 300, LARGE_BYTES = 1000000 };

static char *error;
static char value[LARGE_BYTES];

static void check(void) {
    if (!error) return;
    fprintf(stderr, "%s\n", error);
    exit(1);
}

// As in Lockstep, this function replaces RocksDB's CRC32C by the processor's instruction.
#ifdef __x86_64__
__attribute__((target("sse4.2"))) uint32_t _ZN7rocksdb6crc32c6ExtendEjPKcm(uint32_t crc, const char *next, size_t count) {
    crc = ~crc;
    for (uint64_t word; count >= 8; count -= 8, next += 8) {
        memcpy(&word, next, 8);
        crc = __builtin_ia32_crc32di(crc, word);
    }
    while (count--) crc = __builtin_ia32_crc32qi(crc, *next++);
    return ~crc;
}
#endif

static double nanoseconds(void) { return 1e9 * clock() / CLOCKS_PER_SEC; }

// Stores some values of a size, and answers each byte from a socket with the next values. Small values are sent together.
static int serve(rocksdb_t *database, rocksdb_writeoptions_t *writing, int socket, int size, int stored, int fetched) {
    char key[40];
    for (int index = 0; index < stored; index++) {
        rocksdb_put(database, writing, key, sprintf(key, "%08d", index), value + rand() % (LARGE_BYTES - size + 1), size, &error);
    }
    rocksdb_compact_range(database, NULL, 0, NULL, 0);
    check();
    static char buffer[64 << 10];
    FILE *output = fdopen(socket, "w");
    setvbuf(output, buffer, _IOFBF, sizeof buffer);
    rocksdb_iterator_t *values = rocksdb_create_iterator(database, rocksdb_readoptions_create());
    while (recv(socket, key, 1, 0) == 1) {
        for (int index = 0; index < fetched; index++, rocksdb_iter_next(values)) {
            if (!rocksdb_iter_valid(values)) rocksdb_iter_seek_to_first(values);
            size_t length;
            const char *bytes = rocksdb_iter_value(values, &length);
            fwrite(bytes, 1, length, output);
        }
        fflush(output);
    }
    return 0;
}

int main(int count, char **arguments) {
    if (count != 2 && count != 6) return 2;
    // Otherwise most of a read goes to page faults, because each large buffer returns to the kernel.
    mallopt(M_MMAP_THRESHOLD, 32 << 20);
    mallopt(M_TRIM_THRESHOLD, 64 << 20);
    rocksdb_options_t *options = rocksdb_options_create();
    const char *text = "create_if_missing=true;compression=kLZ4Compression;enable_blob_files=true;min_blob_size=4096;"
                       "blob_compression_type=kLZ4Compression;write_buffer_size=40M";
    rocksdb_get_options_from_string(rocksdb_options_create(), text, options, &error);
    check();
    rocksdb_t *database = rocksdb_open(options, arguments[1], &error);
    check();
    rocksdb_writeoptions_t *writing = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(writing, 1);
    for (int index = 0; index < LARGE_BYTES; index++) value[index] = rand();
    if (count == 6) return serve(database, writing, atoi(arguments[2]), atoi(arguments[3]), atoi(arguments[4]), atoi(arguments[5]));
    char key[40];

    double start = nanoseconds();
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    for (int round = 0; round < BATCHES; round++) {
        // The keys of a batch are random and ascending.
        for (int index = 0, step = KEYS / BATCH_KEYS; index < BATCH_KEYS; index++) {
            rocksdb_writebatch_put(batch, key, sprintf(key, "%032d", index * step + rand() % step), value, SMALL_BYTES);
        }
        rocksdb_write(database, writing, batch, &error);
        rocksdb_writebatch_clear(batch);
    }
    double write = (nanoseconds() - start) / (BATCHES * BATCH_KEYS);

    for (int index = 0; index < LARGE_VALUES; index++) {
        rocksdb_put(database, writing, key, sprintf(key, "large %04d", index), value, LARGE_BYTES, &error);
    }
    rocksdb_compact_range(database, NULL, 0, NULL, 0);
    rocksdb_readoptions_t *reading = rocksdb_readoptions_create();
    start = nanoseconds();
    for (int index = 0; index < LARGE_VALUES; index++) {
        rocksdb_pinnableslice_destroy(rocksdb_get_pinned(database, reading, key, sprintf(key, "large %04d", index), &error));
    }
    check();
    printf("{\"write\": %.0f, \"read\": %.0f}\n", write, (nanoseconds() - start) / LARGE_VALUES);
    rocksdb_close(database);
}
