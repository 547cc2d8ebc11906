// The load on a stream. It is linked with stream_kafka.c or with stream_jetstream.c.
//
//     PROGRAM latency|rate SECONDS ADDRESS...
//
// The latency is that from a producer to a consumer of a stream in memory, one record at a time. The rate is that of a durable stream,
// with a full window of records on their way. The result is one line of JSON.

#include "stream_load.h"

#include <semaphore.h>
#include <string.h>
#include <unistd.h>

#include "measuring.h"

// The pause between the acknowledgement of a timed record and the next record.
enum { pauseMicroseconds = 200 };

// A record begins with the time at which it was sent. This time marks the records before and after the timed records.
enum { markerTime = 0 };

static sem_t acknowledgements;
static sem_t consumedMarkers;
static int64_t ages[samplesMax];
static size_t ageCount;

void recordWasAcknowledged(void) { sem_post(&acknowledgements); }

void recordWasConsumed(const char *value, size_t size) {
    if (size != valueBytes) fail("A record has another size than was sent.");
    int64_t sentAt;
    memcpy(&sentAt, value, sizeof sentAt);
    if (sentAt == markerTime) {
        sem_post(&consumedMarkers);
    } else if (ageCount < samplesMax) {
        ages[ageCount++] = now() - sentAt;
    }
}

static void sendWithTime(int64_t time) {
    char value[valueBytes] = {0};
    memcpy(value, &time, sizeof time);
    sendRecord(value);
}

// Returns when the consumer has all records so far.
static void awaitConsumer(void) {
    sendWithTime(markerTime);
    sem_wait(&acknowledgements);
    sem_wait(&consumedMarkers);
}

// Prints the percentiles from 0 to 99, without the first tenth of the records, in which the systems warm up.
static void measureLatency(int64_t nanoseconds) {
    awaitConsumer();
    for (int64_t end = now() + nanoseconds; now() < end;) {
        sendWithTime(now());
        sem_wait(&acknowledgements);
        usleep(pauseMicroseconds);
    }
    awaitConsumer();

    int64_t *warm = ages + ageCount / 10;
    size_t count = ageCount - ageCount / 10;
    qsort(warm, count, sizeof *warm, ascending);
    printf("{\"percentileNanoseconds\":[");
    for (size_t rank = 0; rank < 100; rank++) printf("%s%lld", rank > 0 ? "," : "", (long long)warm[rank * count / 100]);
    printf("]}\n");
}

static void measureRate(int64_t nanoseconds) {
    // The first record waits until the client has connected.
    sendWithTime(now());
    sem_wait(&acknowledgements);

    int64_t start = now();
    int64_t sent = 0;
    for (; sent < window; sent++) sendWithTime(start);
    for (; now() < start + nanoseconds; sent++) {
        sem_wait(&acknowledgements);
        sendWithTime(start);
    }
    for (int i = 0; i < window; i++) sem_wait(&acknowledgements);
    printf("{\"recordsPerSecond\":%.1f}\n", (double)sent * 1e9 / (double)(now() - start));
}

int main(int count, char **arguments) {
    if (count < 4) fail("usage: PROGRAM latency|rate SECONDS ADDRESS...");
    bool isRate = strcmp(arguments[1], "rate") == 0;
    int64_t nanoseconds = (int64_t)(atof(arguments[2]) * 1e9);
    sem_init(&acknowledgements, 0, 0);
    sem_init(&consumedMarkers, 0, 0);
    openStream(arguments + 3, count - 3, isRate);
    if (isRate) {
        measureRate(nanoseconds);
    } else {
        measureLatency(nanoseconds);
    }
    // The threads of the client still run, so the handlers of a normal exit must not.
    fflush(stdout);
    _exit(0);
}
