import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Makes the calls with which `kafka-transactions` finds and aborts a transaction, and those that name a topic by its ID. Its argument is the brokers. */
public class Tools {
    static void check(boolean condition, Object seen) {
        if (!condition) throw new AssertionError(seen);
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "transactional.id", "stuck");
        try (var admin = Admin.create(settings); var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var id = admin.createTopics(List.of(new NewTopic("held", 2, (short) -1))).topicId("held").get();
            var byID = TopicCollection.ofTopicIds(List.of(id));
            check(admin.describeTopics(byID).allTopicIds().get().get(id).name().equals("held"), id);

            producer.initTransactions();
            producer.beginTransaction();
            for (int index = 0; index < 2; index++) producer.send(new ProducerRecord<>("held", index, "key", "value")).get();
            var first = new TopicPartition("held", 0);
            var state = admin.describeProducers(List.of(first)).partitionResult(first).get().activeProducers().get(0);
            check(state.currentTransactionStartOffset().getAsLong() == 0 && state.lastSequence() == 0, state);
            var open = new ListTransactionsOptions().filterProducerIds(List.of(state.producerId())).filterOnDuration(0);
            check(admin.listTransactions(open).all().get().iterator().next().transactionalId().equals("stuck"), state);

            admin.abortTransaction(new AbortTransactionSpec(first, state.producerId(), (short) state.producerEpoch(), 0)).all().get();
            var second = new TopicPartition("held", 1);
            var committed = new ListOffsetsOptions(IsolationLevel.READ_COMMITTED);
            var end = admin.listOffsets(Map.of(second, OffsetSpec.latest()), committed).partitionResult(second).get();
            check(end.offset() == 2, end);
            try {
                producer.commitTransaction();
                check(false, "The aborted transaction has committed.");
            } catch (KafkaException expected) {
            }

            admin.deleteTopics(byID).all().get();
            check(!admin.listTopics().names().get().contains("held"), id);
        }
    }
}
