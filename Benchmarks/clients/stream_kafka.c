// The topic "kafka" of a Kafka port, through librdkafka. The port decides whether the topic is durable.

#include <librdkafka/rdkafka.h>
#include <pthread.h>

#include "measuring.h"
#include "stream_load.h"

enum { partition = 0 };

static const char topicName[] = "kafka";
static rd_kafka_topic_t *produced;
static char reason[512];

static void set(rd_kafka_conf_t *configuration, const char *name, const char *value) {
    if (rd_kafka_conf_set(configuration, name, value, reason, sizeof reason) != RD_KAFKA_CONF_OK) fail(reason);
}

static rd_kafka_t *openClient(rd_kafka_type_t role, rd_kafka_conf_t *configuration, const char *address) {
    set(configuration, "bootstrap.servers", address);
    set(configuration, "socket.nagle.disable", "true");
    rd_kafka_t *client = rd_kafka_new(role, configuration, reason, sizeof reason);
    if (!client) fail(reason);
    return client;
}

static void receiveEvent(rd_kafka_t *client, rd_kafka_event_t *event, void *context) {
    (void)client;
    (void)context;
    if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR) fail(rd_kafka_event_error_string(event));
    for (const rd_kafka_message_t *report; (report = rd_kafka_event_message_next(event));) {
        if (report->err) fail(rd_kafka_err2str(report->err));
        recordWasAcknowledged();
    }
    rd_kafka_event_destroy(event);
}

static void openProducer(const char *address) {
    rd_kafka_conf_t *configuration = rd_kafka_conf_new();
    set(configuration, "acks", "all");
    // JetStream takes one record in each request, so Kafka's batches are off.
    set(configuration, "batch.num.messages", "1");
    set(configuration, "linger.ms", "0");
    // The library would otherwise wait for the socket after each request.
    set(configuration, "queue.buffering.backpressure.threshold", "1000");
    set(configuration, "retries", "0");
    rd_kafka_conf_set_events(configuration, RD_KAFKA_EVENT_DR);
    rd_kafka_conf_set_background_event_cb(configuration, receiveEvent);
    rd_kafka_t *producer = openClient(RD_KAFKA_PRODUCER, configuration, address);
    // The library's background thread receives the acknowledgements.
    rd_kafka_queue_forward(rd_kafka_queue_get_main(producer), rd_kafka_queue_get_background(producer));
    produced = rd_kafka_topic_new(producer, topicName, NULL);
}

static void *consume(void *topic) {
    if (rd_kafka_consume_start(topic, partition, RD_KAFKA_OFFSET_BEGINNING) != 0) fail(rd_kafka_err2str(rd_kafka_last_error()));
    while (true) {
        rd_kafka_message_t *record = rd_kafka_consume(topic, partition, 1000);
        if (!record) continue;
        if (record->err) fail(rd_kafka_message_errstr(record));
        recordWasConsumed(record->payload, record->len);
        rd_kafka_message_destroy(record);
    }
    return NULL;
}

void openStream(char **addresses, int addressCount, bool isDurable) {
    openProducer(addresses[0]);
    if (isDurable) return;
    rd_kafka_t *consumer = openClient(RD_KAFKA_CONSUMER, rd_kafka_conf_new(), addresses[1 % addressCount]);
    pthread_t thread;
    pthread_create(&thread, NULL, consume, rd_kafka_topic_new(consumer, topicName, NULL));
}

void sendRecord(const char value[valueBytes]) {
    int result = rd_kafka_produce(produced, partition, RD_KAFKA_MSG_F_COPY, (void *)value, valueBytes, NULL, 0, NULL);
    if (result != 0) fail(rd_kafka_err2str(rd_kafka_last_error()));
}
