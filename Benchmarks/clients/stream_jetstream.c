// A stream of NATS JetStream, through the NATS C client. The server at the address with the index n must have the name "n".
//
// The producer and the consumer connect to the stream's leader. The consumer is of the quickest kind: the server pushes its records,
// and it acknowledges none.

#include <nats/nats.h>

#include "measuring.h"
#include "stream_load.h"

// The servers refuse a stream until they have elected a leader. These tries take at least a minute.
enum { triesMax = 300, pauseMilliseconds = 200 };

static const char *streamName;
static jsCtx *producer;

static void check(natsStatus status) {
    if (status != NATS_OK) fail(nats_GetLastError(NULL) ? nats_GetLastError(NULL) : natsStatus_GetText(status));
}

static void receiveAcknowledgement(jsCtx *client, natsMsg *record, jsPubAck *acknowledgement, jsPubAckErr *error, void *context) {
    (void)client;
    (void)acknowledgement;
    (void)context;
    if (error) fail(error->ErrText ? error->ErrText : natsStatus_GetText(error->Err));
    natsMsg_Destroy(record);
    recordWasAcknowledged();
}

static void receiveRecord(natsConnection *connection, natsSubscription *subscription, natsMsg *record, void *context) {
    (void)connection;
    (void)subscription;
    (void)context;
    recordWasConsumed(natsMsg_GetData(record), (size_t)natsMsg_GetDataLength(record));
    natsMsg_Destroy(record);
}

// With `sendsAtOnce`, the client writes each request to its socket, and does not gather requests for a millisecond.
static jsCtx *openClient(const char *address, bool sendsAtOnce) {
    natsOptions *options;
    check(natsOptions_Create(&options));
    check(natsOptions_SetURL(options, address));
    check(natsOptions_SetSendAsap(options, sendsAtOnce));
    natsConnection *connection;
    check(natsConnection_Connect(&connection, options));

    jsOptions streamOptions;
    check(jsOptions_Init(&streamOptions));
    streamOptions.PublishAsync.AckHandler = receiveAcknowledgement;
    jsCtx *client;
    check(natsConnection_JetStream(&client, connection, &streamOptions));
    return client;
}

// Creates the stream, and returns the index of its leader.
static int createStream(const char *address, bool isDurable) {
    jsStreamConfig configuration;
    check(jsStreamConfig_Init(&configuration));
    configuration.Name = streamName;
    configuration.Storage = isDurable ? js_FileStorage : js_MemoryStorage;
    configuration.Replicas = 3;
    jsCtx *client = openClient(address, true);
    for (int try = 0; try < triesMax; try++) {
        jsStreamInfo *stream;
        natsStatus status = js_AddStream(&stream, client, &configuration, NULL, NULL);
        if (status == NATS_OK && stream->Cluster && stream->Cluster->Leader) return atoi(stream->Cluster->Leader);
        nats_Sleep(pauseMilliseconds);
    }
    fail("JetStream has not created a stream in time.");
}

void openStream(char **addresses, int addressCount, bool isDurable) {
    streamName = isDurable ? "durable" : "memory";
    int leader = createStream(addresses[0], isDurable);
    if (leader >= addressCount) fail("The stream's leader has no address.");
    producer = openClient(addresses[leader], !isDurable);
    if (isDurable) return;

    jsSubOptions options;
    check(jsSubOptions_Init(&options));
    options.Config.AckPolicy = js_AckNone;
    options.ManualAck = true;
    natsSubscription *subscription;
    check(js_Subscribe(&subscription, openClient(addresses[leader], true), streamName, receiveRecord, NULL, NULL, &options, NULL));
}

void sendRecord(const char value[valueBytes]) { check(js_PublishAsync(producer, streamName, value, valueBytes, NULL)); }
