// Writes a record with each codec to the topic `go`, and prints the records as a consumer group gets them. Its argument is a broker.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/Shopify/sarama"
)

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println(string(message.Value))
		if message.Offset+1 == claim.HighWaterMarkOffset() {
			break
		}
	}
	return nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	for codec := sarama.CompressionNone; codec <= sarama.CompressionZSTD; codec++ {
		config.Producer.Compression = codec
		producer, err := sarama.NewSyncProducer(os.Args[1:], config)
		check(err)
		_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "go", Value: sarama.StringEncoder(fmt.Sprint(int(codec)))})
		check(err)
		check(producer.Close())
	}
	group, err := sarama.NewConsumerGroup(os.Args[1:], "go", config)
	check(err)
	check(group.Consume(context.Background(), []string{"go"}, printer{}))
}
