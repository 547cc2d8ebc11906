// The border between the load on a stream, which is the same for all systems, and the client library of one system.

#ifndef LOCKSTEP_BENCHMARKS_STREAM_LOAD_H
#define LOCKSTEP_BENCHMARKS_STREAM_LOAD_H

#include <stdbool.h>
#include <stddef.h>

// The size of a record, and the most records that are on their way.
enum { valueBytes = 100, window = 256 };

// The client's side: stream_kafka.c or stream_jetstream.c.

// Connects a producer to a stream with three replicas. The stream is durable, or else in memory and has a consumer too.
void openStream(char **addresses, int addressCount, bool isDurable);

// Sends one record in a request of its own, and does not wait for the acknowledgement.
void sendRecord(const char value[valueBytes]);

// The load's side: stream_load.c. A thread of the client calls these functions.

void recordWasAcknowledged(void);

void recordWasConsumed(const char *value, size_t size);

#endif
