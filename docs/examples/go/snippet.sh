# Go 1.27 or later
go mod init demo && go get github.com/apache/rocketmq-clients/golang/v5@v5.1.4
cat >main.go <<'END'
package main

import (
	"context"
	"fmt"
	"time"

	rmq_client "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	cluster := &rmq_client.Config{Endpoint: "@ENDPOINT@", ConsumerGroup: "@GROUP@",
		Credentials: &credentials.SessionCredentials{AccessKey: "@ACCESS_KEY@", AccessSecret: "@SECRET_KEY@"}}
	producer, err := rmq_client.NewProducer(cluster, rmq_client.WithTopics("@TOPIC@"))
	check(err)
	check(producer.Start())
	defer producer.GracefulStop()
	message := &rmq_client.Message{Topic: "@TOPIC@", Body: []byte("hello from Go")}
	message.SetTag("hello")
	receipts, err := producer.Send(context.Background(), message)
	check(err)
	fmt.Println("sent", receipts[0].MessageID)

	consumer, err := rmq_client.NewSimpleConsumer(cluster, rmq_client.WithSimpleAwaitDuration(5*time.Second),
		rmq_client.WithSimpleSubscriptionExpressions(map[string]*rmq_client.FilterExpression{"@TOPIC@": rmq_client.SUB_ALL}))
	check(err)
	check(consumer.Start())
	defer consumer.GracefulStop()
	for isMine := false; !isMine; {
		messages, _ := consumer.Receive(context.Background(), 16, 20*time.Second) // nothing there is an error too
		for _, received := range messages {
			fmt.Println("received", received.GetMessageId(), string(received.GetBody()))
			check(consumer.Ack(context.Background(), received))
			isMine = isMine || received.GetMessageId() == receipts[0].MessageID
		}
	}
}
END
go run .
