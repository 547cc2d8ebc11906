// Writes of 100 bytes to ZooKeeper, with its C client.
//
//     zookeeper_writes SECONDS WINDOW ADDRESS PORT...
//
// A session with each server keeps WINDOW writes on their way. The result is one line of JSON.

// Selects the interface of the library that has threads of its own.
#define THREADED

#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

#include "measuring.h"

enum { valueBytes = 100, anyVersion = -1, sessionTimeoutMilliseconds = 30000 };

// One place in the window of a session. The answer to a write starts the next write of the same place.
struct writer {
    zhandle_t *session;
    int64_t sentAt;
};

static int64_t deadline;
static atomic_size_t answered;
static int64_t times[samplesMax];
// Posted once by each writer, after its last answer.
static sem_t finished;

static void receiveAnswer(int result, const struct Stat *node, const void *context);

static void sendWrite(struct writer *writer) {
    static const char value[valueBytes];
    writer->sentAt = now();
    int result = zoo_aset(writer->session, "/", value, sizeof value, anyVersion, receiveAnswer, writer);
    if (result != ZOK) fail(zerror(result));
}

static void receiveAnswer(int result, const struct Stat *node, const void *context) {
    (void)node;
    if (result != ZOK) fail(zerror(result));
    struct writer *writer = (struct writer *)context;
    int64_t time = now();
    size_t number = answered++;
    if (number < samplesMax) times[number] = time - writer->sentAt;
    if (time < deadline) {
        sendWrite(writer);
    } else {
        sem_post(&finished);
    }
}

static zhandle_t *openSession(const char *host, const char *port) {
    char address[64];
    snprintf(address, sizeof address, "%s:%s", host, port);
    zhandle_t *session = zookeeper_init(address, NULL, sessionTimeoutMilliseconds, NULL, NULL, 0);
    if (!session) fail("No session can be opened.");
    while (zoo_state(session) != ZOO_CONNECTED_STATE) usleep(1000);
    return session;
}

int main(int count, char **arguments) {
    if (count < 5) fail("usage: zookeeper_writes SECONDS WINDOW ADDRESS PORT...");
    double seconds = atof(arguments[1]);
    int window = atoi(arguments[2]);
    int sessions = count - 4;
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    sem_init(&finished, 0, 0);

    int writerCount = sessions * window;
    struct writer *writers = calloc((size_t)writerCount, sizeof *writers);
    for (int i = 0; i < writerCount; i++) {
        writers[i].session = i < sessions ? openSession(arguments[3], arguments[4 + i]) : writers[i % sessions].session;
    }

    int64_t start = now();
    deadline = start + (int64_t)(seconds * 1e9);
    for (int i = 0; i < writerCount; i++) sendWrite(&writers[i]);
    for (int i = 0; i < writerCount; i++) sem_wait(&finished);
    double rate = (double)answered * 1e9 / (double)(now() - start);
    int64_t p50 = median(times, answered < samplesMax ? answered : samplesMax);
    printf("{\"writesPerSecond\":%.1f,\"p50Nanoseconds\":%lld}\n", rate, (long long)p50);
    return 0;
}
